# SPDX-License-Identifier: PostgreSQL
#
# Every member shows the resources of every member, in ha_resources, /pg_ha and /metrics. The samples of the charts
# survive a demotion, and a failover is followed by an event about the old primary's host.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaHttp;
use PgHaSession;
use Test::More;

my $cluster = PgHaCluster->new(http => 1,
    settings => "archive_mode = on\narchive_command = 'true'\nlog_timezone = 'Asia/Tokyo'\n");
my $start = time;
$cluster->start_all;

sub report_of {
    my ($member, $columns) = @_;
    return "SELECT $columns FROM ha_resources WHERE name = '$member'";
}
sub samples { return @{ PgHaHttp::document($cluster, $_[0], '/samples?since=' . ($_[1] // 0))->{samples} }; }

# -- the values are those of this machine and of each server
my $measured = 'SELECT count(*) FROM ha_resources WHERE cpu_used_ratio BETWEEN 0 AND 1 AND cpu_cores > 0';
$cluster->poll($_, $measured, 3, "$_ has the CPU use of all three members") for $cluster->names;
my $row = decode_json($cluster->sql('paris', q{SELECT to_json(r) FROM ha_resources r WHERE name = 'rome'}));
my ($host_kb) = PgHaCluster::read_file('/proc/meminfo') =~ /^MemTotal:\s+(\d+)/m;
ok($row->{memory_available_bytes} > 0 && $row->{memory_available_bytes} <= $row->{memory_bytes}
        && $row->{memory_bytes} <= 1024 * ($host_kb + 1024), 'the memory is at most that of the host');
my ($disk_bytes) = $cluster->must_run(qw(df -B1 --output=size), $cluster->data('rome')) =~ /(\d+)$/;
cmp_ok(abs($row->{$_} - $disk_bytes), '<=', 2**20, "$_ is what df shows") for qw(data_disk_bytes wal_disk_bytes);
is($row->{server_version}, $cluster->sql('rome', 'SHOW server_version_num'), 'the version of PostgreSQL');
is($row->{max_connections}, $cluster->sql('rome', 'SHOW max_connections'), 'max_connections');

# The columns are filled by position, so their names must be in the order of the library's table.
my ($keys) = (PgHaHttp::ask($cluster, 'paris', '/pg_ha'))[1] =~ /"starved":"[^"]*",([^}]*)/;
is($cluster->sql('paris', q{SELECT string_agg(attname, ' ' ORDER BY attnum) FROM pg_attribute
        WHERE attrelid = 'ha_resources'::regclass AND attnum > 3}),
    join(' ', $keys =~ /"(\w+)":/g), 'the view has the keys of /pg_ha as its columns');
my $metrics = (PgHaHttp::ask($cluster, 'paris', '/metrics'))[1];
my ($version) = $metrics =~ /^pg_ha_version\{.*\} (\d+)$/m;
like($metrics, qr/^pg_ha_member_pg_ha_version\{.*member="$_"\} $version$/m, "/metrics has $_") for $cluster->names;

# -- a change on one member reaches the others
is($cluster->sql('paris', report_of('london', 'archive_mode, archive_failure_seconds')), 't|0', 'london archives');
is($cluster->sql('paris', report_of('rome', 'pending_restart')), 'f', 'rome needs no restart');
my $rome = 'port=' . $cluster->node('rome')->{port} . ' user=postgres';
my @sessions = map { PgHaSession->new($cluster, $rome) } 1 .. 5;
$cluster->sql('rome', $_) for 'ALTER SYSTEM SET max_files_per_process = 999', 'SELECT pg_reload_conf()';
$cluster->sql('london', $_) for q{ALTER SYSTEM SET archive_command = 'false'}, 'SELECT pg_reload_conf()',
    'CREATE TABLE unarchived ()', 'SELECT pg_switch_wal()';
$cluster->poll('paris', report_of('rome', 'pending_restart, sessions >= 5'), 't|t',
    'paris shows the pending restart and the sessions of rome');
$cluster->poll('paris', report_of('london', 'archive_failure_seconds > 0'), 't', 'and that archiving fails on london');
$cluster->sql('rome', $_) for 'ALTER SYSTEM RESET max_files_per_process', 'SELECT pg_reload_conf()';
$cluster->poll('paris', report_of('rome', 'pending_restart'), 'f', 'a change that was taken back needs no restart');
$_->leave for @sessions;
$cluster->sql('london', $_) for 'ALTER SYSTEM RESET archive_command', 'SELECT pg_reload_conf()';

# -- a switchover restarts london in place
$cluster->until_true(20, 'london has a sample of all members',
    sub { grep { keys %{ $_->{members} } == 3 } samples('london') });
my @before = samples('london');
$cluster->switch_over('london');
my $primary = $cluster->wait_whole;
$cluster->until_true(20, 'london records samples again', sub { samples('london', $before[-1]{number}) });
is_deeply([ (samples('london'))[ 0 .. $#before ] ], \@before, 'london has kept the samples from before its demotion');
$cluster->poll($primary, q{SELECT code || ': ' || reason FROM ha_events WHERE code LIKE 'host\_%'},
    qr/^host_(not_)?starved: the host of london was .* \d+ s ago: CPU \d+%/, 'an event describes the host of london');
$cluster->poll($primary, report_of('london', "extract(epoch FROM last_backup_time) BETWEEN $start AND " . time), 't',
    'the base backups that made the standbys are found, whatever the time zone of the log');

# -- the last report of a member that is down stays, with its age
$cluster->kill_everything('london');
$cluster->poll($primary, report_of('london', q{age >= '3 s' AND memory_bytes > 0}), 't', 'the last report ages');
done_testing();
