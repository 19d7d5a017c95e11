# SPDX-License-Identifier: PostgreSQL
#
# A second repository under load: its schedule, an outage with a failover, a hang that leaves a gap, and the restore of
# the whole cluster from it alone. "scripts/soak off-site" runs this file with Azure's storage in place of a directory.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaManual;
use PgHaOffSite;
use PgHaSafety;
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(limit => 1800);
my $dir = $cluster->dir;
my $site = PgHaOffSite->new($cluster, $cluster->{more_ports}[1]);
my $primary = 'london';
my $segments = $ENV{PG_HA_OUTAGE_SEGMENTS} // 5;
my %manual_words = ('/mnt/backups' => $cluster->repository, 'offsite.secrets' => $site->secrets,
    's3://offsite/shop --s3-region eu-west-1' => join ' ', $site->location);
my $copy_problem = q{SELECT problem FROM ha_health WHERE "check" = 'second_restorable_lag_seconds'};

sub says { my (@arguments) = @_; return $cluster->hactl_says($primary, @arguments); }
sub sql { my ($query) = @_; return $cluster->sql($primary, $query, 60); }
sub standby { return (grep { $_ ne $primary } $cluster->names)[0]; }

# Returns a time at which the table "marks" has this row as its last.
sub mark {
    my ($id) = @_;
    sql("INSERT INTO marks VALUES ($id)");
    my $time = $cluster->now($primary);
    sql('SELECT pg_current_xact_id()');
    return $time;
}

sub restores_mark {
    my ($id, $what, @to) = @_;
    my $found = $cluster->ask_restored(standby(), 'postgres', 'SELECT max(id) FROM marks', @to, '--second');
    my $passed = is($found, $id, $what) or diag($cluster->last_restore);
    return defined $found && safety($passed);
}

sub write_wal {
    sql(q{SELECT pg_logical_emit_message(false, 'test', repeat('x', 1048576))}) for 1 .. $segments;
    $cluster->ledger->wait(20, 'while the second repository is unreachable');
    return $cluster->archive_all($primary);
}

# The status of a member that is not the primary shows that all commits so far are in the second repository.
sub wait_for_copy {
    my ($what) = @_;
    my $now = $cluster->now($primary);
    $cluster->poll($primary, "SELECT now() > timestamptz '$now' + '3 s'", 't', 'the members have seen that time');
    $cluster->archive_all($primary);
    return $cluster->poll(standby(), "SELECT restorable_to >= '$now', problem FROM ha_second_backups", 't|',
        $what, 180);
}

$cluster->initdb($cluster->data('london'));
$cluster->create_member('london');
sql('CREATE TABLE ledger (id bigint PRIMARY KEY, port int); CREATE TABLE marks (id int)');
$cluster->join_member($_, 'london') for qw(paris rome);

# -- the setup and the schedule
says(1, qr/needs a first one/, 'there is no second repository without a first', qw(backup setup --second),
    $site->arguments);
$cluster->must($primary, qw(backup setup --keep-full 1 --repository), $cluster->repository);
says(1, qr/the same stanza/, 'it must be another one', qw(backup setup --second --repository), $cluster->repository);
says(1, qr/no second repository is set up.*backup setup --second/s, 'a hint has the option', qw(backup now --second));
if ($site->is_azure) {
    PgHaCluster::write_file("$dir/wrong", "azure-account=offsite\nazure-key=d3Jvbmc=\n");
    says(1, qr/403.*Nothing has been changed/s, 'a wrong key is refused', qw(backup setup --second --repository),
        $site->location, '--secrets', "$dir/wrong");
}
my ($status, $output) = $cluster->run_section('paris', 'A second repository', %manual_words);
is($status, 0, "the manual's command sets it up") or $cluster->give_up($output);
like(($cluster->try_sql($primary, q{SELECT ha_config_set('pg_ha.backup_second_repository', NULL)}, 60))[2],
    qr/would end the second repository/, 'no other change of the configuration ends it');
$cluster->ledger->start;
for my $name ($cluster->names) {
    $cluster->sql($name, $_) for (map {"ALTER SYSTEM RESET pg_ha.$_"} qw(backup_interval backup_verify_interval)),
        'SELECT pg_reload_conf()';
}
for my $view (qw(ha_backup_history ha_second_backup_history)) {
    my $runs = $cluster->poll('rome', "SELECT string_agg(kind || ' ' || outcome, ', ') FROM $view", qr/verify|failed/,
        "$view has results", 300);
    is($runs, 'full ok, verify ok', 'of a scheduled backup and its test');
}
sql(q{SELECT ha_config_set('pg_ha.backup_interval', '0', 'pg_ha.backup_verify_interval', '0')});
$cluster->poll('rome', 'SELECT count(restore_time) FROM (TABLE ha_backups UNION ALL TABLE ha_second_backups) b', 2,
    'a standby shows both tests');
my $first_label = sql('SELECT label FROM ha_second_backup_history LIMIT 1');
my @status = ('status', '-d', "host=$dir port=${\$cluster->node('rome')->{port}}");
$output = $cluster->must_run("$cluster->{bindir}/pg_hactl", @status);
manual_shows('docs/backups.md', 'second repository:', $output =~ s/(\d) min\b/$1 s/gr);
$output = $cluster->must_run("$cluster->{bindir}/pg_hactl", @status, '--json');
is(decode_json($output)->{second_backups}{last_backup_label}, $first_label, 'the status has it in JSON too');

# -- the first repository expires no WAL that a slow copy still needs
$site->freeze;
write_wal();
says(0, qr/keeping the expired WAL/, 'an expiry leaves WAL for the copy', qw(backup now));
$site->thaw;

# -- an outage with a failover
$site->disconnect;
write_wal();
my $in_outage = mark(1);
$primary = $cluster->fail_over($primary);
write_wal();
$cluster->poll($_, $copy_problem, qr/^second repository: the copy of WAL keeps failing/, "$_ reports the outage", 300)
    for $cluster->names;
is(sql("SELECT restorable_to < '$in_outage' FROM ha_second_backups"), 't', 'the span ends before it');
is(sql(q{SELECT problem FROM ha_backups}), '', 'the first repository has no problem');
like($cluster->must_run("$cluster->{bindir}/pg_hactl", @status), qr/\Ahealthy.*copy of WAL keeps failing/s,
    'the cluster stays healthy');
$site->reconnect;
wait_for_copy('the new primary copies what both have archived meanwhile');
is(sql(q{SELECT count(*) FROM ha_second_backup_history WHERE outcome <> 'ok'}), 0, 'there is no gap');
restores_mark(1, 'a time of the outage is restorable', $in_outage);

# -- a hang during which the first repository needs its space
my $before_gap = mark(2);
wait_for_copy('a later time is copied');
sql(q{SELECT ha_config_set('pg_ha.backup_stall_timeout', '3s')});
$site->freeze;
write_wal();
my $in_gap = mark(3);
write_wal();
$cluster->poll(standby(), $copy_problem, qr/keeps failing/, 'a copy that hangs is ended and reported', 300);
sql(q{SELECT ha_config_set('pg_ha.backup_stall_timeout', NULL)});
my $position = sql('SELECT pg_current_wal_lsn()');
says(0, qr/is done.*keeping the expired WAL/s, 'the local backups continue', qw(backup now));
says(0, qr/may lack WAL that expires now/, 'the user gives that WAL up', qw(backup expire --yes));
$cluster->poll($primary, "SELECT (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'),
    (SELECT count(*) FROM pg_replication_slots WHERE restart_lsn < '$position')", '0|0',
    'no archive mark and no slot keeps WAL on the primary');
my $after_gap = mark(4);
$cluster->archive_all($primary);
$site->thaw;
$cluster->poll(standby(), 'SELECT restorable_from, problem FROM ha_second_backups',
    qr/^[|].*WAL file \w{24} was lost or expired before it was copied/, 'the gap is reported', 180);
says(1, qr/WAL file \w+ is missing from the archive/, "no restore to $_ crosses it", qw(restore --second --to), $_)
    for $in_gap, $after_gap, 'latest';
restores_mark(2, 'the times before it stay restorable', $before_gap);
sql(q{SELECT ha_config_set('pg_ha.backup_interval', '1d')});
$cluster->poll(standby(), "SELECT restorable_from > '$after_gap', problem FROM ha_second_backups", 't|',
    'the schedule begins a new span with a full backup', 300);
sql(q{SELECT ha_config_set('pg_ha.backup_interval', '0')});
like(says(0, qr/encrypted/, 'it has its own passphrase', qw(backup list --second)), qr/^$first_label /m,
    'and its own retention');

# -- the building burns down
$cluster->ledger->stop;
mark(5);
wait_for_copy('the last commits are copied');
my @public = (glob("$dir/*.log"), map { $cluster->data($_) } $cluster->names);
is((PgHaCluster::run_command(60, qw(grep -rlsF -e), 'another passphrase', '-e', $site->azure_key, @public))[1], '',
    'no credential is in data, WAL or a log');
$cluster->power_off;
$cluster->must_run('rm', '-rf', $cluster->repository, map { glob "$dir/$_ $dir/$_.pg_ha" } $cluster->names);
$primary = 'london';
says(0, qr/now uses/, 'a new host attaches the second repository', qw(backup setup --attach), $site->arguments);
says(0, qr/data is restored/, 'and restores', qw(restore --cluster --all-hosts-lost --to latest --confirm main));
$cluster->create_member($primary);
says(0, qr/are set up/, 'it gets a new first repository', qw(backup setup --repository), $cluster->repository);
says(0, qr/is set up/, 'and takes the second one over', qw(backup setup --second --take-over), $site->arguments);
$cluster->join_member($_, $primary) for qw(paris rome);
$primary = $cluster->wait_whole;
$cluster->ledger->verify($primary);
$cluster->poll_rows($_, q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM marks}, '1 2 3 4 5', "$_ has the rows")
    for $cluster->names;
my $backup = join ' ', $cluster->hactl_command($primary, qw(backup now));
is(scalar(() = $cluster->shell("$backup --second & $backup; wait") =~ /is done/g), 2, 'two backups at once take turns');
my $ended = $cluster->now($primary);
$cluster->poll($primary, "SELECT now() > timestamptz '$ended' + '1 s'", 't', 'their ends are in the past');

# -- a restore of the running cluster from the second repository, which then follows the new cluster by itself
my $wanted = mark(6);
mark(7);
wait_for_copy('the new cluster copies its WAL');
$cluster->must_restore('paris', 'the cluster is restored from the second repository', $wanted, '--second');
$cluster->adopt($_) for $cluster->names;
$primary = $cluster->wait_whole;
safety(is(sql('SELECT max(id) FROM marks'), 6, 'to that time'));
mark(8);
restores_mark(8, 'the restored cluster copies its WAL too', 'latest');
says(0, qr/second repository is off/, 'it can be turned off', qw(backup setup --second --off));
$cluster->poll('rome', 'SELECT a.configured, b.configured FROM ha_backups a, ha_second_backups b', 't|f',
    'and the first one stays');
done_testing();
