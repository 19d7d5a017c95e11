# SPDX-License-Identifier: PostgreSQL
#
# Each probe finds its fault, and the finding ends with the repair. Probes write nothing to the log, take a server at
# max_connections for healthy, and delay no stop. The faults are on the standbys, so london stays the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use Test::More;
use Time::HiRes qw(time);

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;
my $cluster = PgHaGray->new(settings => "log_connections = on\nssl = on\nmax_connections = 8\nautovacuum = off\n");
my ($key, $certificate) = map { $cluster->dir . "/server.$_" } qw(key crt);
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=test),
    '-keyout', $key, '-out', $certificate);
$cluster->{settings} .= "ssl_key_file = '$key'\nssl_cert_file = '$certificate'\n";
my ($locale, $location) = ($cluster->locale, $cluster->tablespace_location);

sub psql_command {
    my ($name, $database, $sql) = @_;
    return ("$cluster->{bindir}/psql", qw(-XAtq -U postgres -d), $database, '-h', $cluster->host_of($name),
        '-p', $cluster->node($name)->{port}, '-c', $sql);
}
sub in_shop { return $cluster->must_run(psql_command('london', 'shop', $_[0])); }

# Waits until the primary shows these reasons and a matching detail, and logs how long that took.
my $changed;
sub expect {
    my ($name, $reasons, $detail) = @_;
    $detail //= '';
    $cluster->poll('london', "SELECT array_to_string(reasons, ','), detail FROM ha_fitness WHERE name = '$name'",
        qr{^\Q$reasons\E\|.*\Q$detail\E}, $reasons ? "$name: $reasons, $detail" : "$name has no defect");
    note(sprintf '%.1f s', time - $changed);
    return;
}

$cluster->start_all(sub {
    $cluster->sql('london', "CREATE DATABASE shop TEMPLATE template0 LOCALE '$locale'");
    in_shop('CREATE EXTENSION hstore');
});
$cluster->sql('london', "CREATE TABLESPACE space LOCATION '$location'");
for my $name (qw(paris rome)) {
    $cluster->poll($name, q{SELECT count(*) FROM pg_tablespace WHERE spcname = 'space'}, 1, "$name has the tablespace");
}

# ---- london's connections are used up, and its log is watched, while the standbys have their first faults ----

my @sleepers;
$cluster->until_true(60, 'eight sessions run a query', sub {
    @sleepers = grep { PgHaCluster::is_running($_) } @sleepers;
    push @sleepers, $cluster->start_program('sleepers', psql_command('london', 'postgres', 'SELECT pg_sleep(300)'))
        while @sleepers < 8;
    my @titles = map { PgHaCluster::read_file("/proc/$_/cmdline") } PgHaCluster::family($cluster->postmaster('london'));
    return 8 == grep { / SELECT/ } @titles;
});

# The page faults of the postmaster's exited children change when a backend has come and gone.
sub exited_backends {
    return (split ' ', PgHaCluster::read_file('/proc/' . $cluster->postmaster('london') . '/stat'))[10];
}
like(($cluster->try_sql('london', 'SELECT 1'))[2], qr/too many clients/, 'london is at max_connections');
$cluster->wait_log('london', qr/8 of 8 connections are in use/, 'ha_health reports that');
my ($log_offset, $backends) = ($cluster->log_size('london'), exited_backends());

$cluster->remount_disk('paris', 'space', 'ro');
$cluster->fill_disk('rome', 'wal', 1500);
$cluster->wait_log('paris', qr/the tablespace in "\Q$location\E": Read-only file system \(write_failed\)/,
    'paris: write_failed for a read-only tablespace');
$cluster->wait_log('rome', qr/has less than 2 MB free for pg_wal \(disk_full\)/, 'rome: disk_full');
$cluster->until_true(60, 'a probe has connected to london', sub { exited_backends() != $backends });
my $peers = join '|', map { quotemeta $cluster->host_of($_) } qw(paris rome);
my $logged = $cluster->log_text('london', $log_offset);
my $test_logins = join '|', $cluster->log_text('london') =~ /\[(\d+)\] .*connection received: host=(?:$peers) /g;
is($logged =~ s/^.*\[(?:$test_logins)\] .*\n//mgr, '',
    'at max_connections the probes find nothing, and only test logins are logged');
kill 'INT', @sleepers;

# ---- disks ----

$changed = time;
$cluster->remount_disk('paris', 'space', 'rw');
$cluster->fill_disk('rome', 'wal');
expect('paris', '');
expect('rome', 'disk_full', 'cannot write to pg_wal: No space left on device');

$changed = time;
$cluster->fill_disk('paris', 'data');
$cluster->free_disk('rome', 'wal');
expect('rome', '');
expect('paris', 'write_failed', 'cannot write to the data directory: No space left on device');
$changed = time;
$cluster->free_disk('paris', 'data');
expect('paris', '');

# ---- a disk that hangs stops no connection probe, and a postmaster that hangs no disk probe ----

$changed = time;
$cluster->freeze_disk($_, 'space') for qw(paris rome);
$cluster->hang_postmaster('paris');
expect('paris', 'postmaster_hangs,disk_hangs');
expect('rome', 'disk_hangs', "the tablespace in \"$location\"");
$changed = time;
$cluster->resume_postmaster('paris');
$cluster->thaw_disk('paris', 'space');
expect('paris', '');

my $stuck = $cluster->process('rome', 'pg_ha probes');
$cluster->stop('rome');
ok(PgHaCluster::is_running($stuck), 'rome has stopped while its probe still waits for the disk');
$cluster->thaw_disk('rome', 'space');
$cluster->until_true(20, 'the probe has ended', sub { !PgHaCluster::is_running($stuck) });
my $restart_offset = $cluster->log_size('rome');
$cluster->start('rome');
$cluster->wait_standby_of('rome', 'london');
unlike($cluster->log_text('rome', $restart_offset), qr/\((?:unreachable|disk_hangs)/, 'a restart causes no finding');

# ---- a firewall, and missing software ----

kill 'KILL', $cluster->process('rome', 'pg_ha probes');    # it is started again
$changed = time;
$cluster->block_port('paris');
$cluster->hide_extension('rome', 'citext');    # unused
$cluster->hide_library('rome', 'hstore');
$cluster->hide_locale('rome');
expect('rome', 'missing_extension,missing_locale', 'lacks the library "$libdir/hstore"');
expect('paris', 'unreachable', 'firewall');

$changed = time;
$cluster->heal;
in_shop('DROP EXTENSION hstore');
expect('paris', '');
# That DDL needs a scan, and no process can enter a database without its locale.
expect('rome', 'missing_locale,not_checked', "lacks the locale \"$locale\"");

$changed = time;
$cluster->sql('london', 'DROP DATABASE shop');
$cluster->sql('london', 'CREATE EXTENSION citext');
expect('rome', 'missing_extension', 'lacks the extension "citext"');

# What the primary lacks, too, is no defect of any member.
$changed = time;
$cluster->sql('london', "CREATE COLLATION regional (locale = '$locale')");
$cluster->hide_extension($_, 'citext') for qw(london paris);
expect('rome', 'missing_locale', $locale);
$changed = time;
$cluster->restore_files($_) for $cluster->names;
expect('rome', '');

# ---- the logs ----

unlike($cluster->log_text('london'), qr/this server (?:cannot|lacks|accepts|has less)/, 'london had no finding');
for my $name ($cluster->names) {
    my $own = $cluster->host_of($name);
    unlike($cluster->log_text($name), qr/connection received: host=\Q$own\E |could not receive data from client/,
        "no probe is in the log of $name");
}
my ($host, $port) = ($cluster->host_of('london'), $cluster->node('london')->{port});
$cluster->{root}->must_run(qw(ip netns exec), $cluster->namespace('london'), $^X, '-MIO::Socket::INET', '-e',
    'IO::Socket::INET->new($ARGV[0]) or die', "$host:$port");
$cluster->wait_log('london', qr/connection received: host=\Q$host\E /, 'a client that imitates the probe is logged');
done_testing();
