# SPDX-License-Identifier: PostgreSQL
#
# The schema check holds back neither WAL replay, nor a promotion, nor a command on its database.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use POSIX qw(mkfifo);
use Test::More;

# Replay would wait forever for a session.
my $cluster = PgHaCluster->new(limit => 400, settings => <<'END');
max_standby_streaming_delay = -1
hot_standby_feedback = off
max_prepared_transactions = 2
autovacuum = off
END
$cluster->start_all;

sub psql {
    my ($name, $database, @commands) = @_;
    return $cluster->must_run("$cluster->{bindir}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -U postgres -h 127.0.0.1),
        '-p', $cluster->node($name)->{port}, '-d', $database, map { (-c => $_) } @commands);
}

# The commit flushes the WAL before it.
sub replays {
    my ($what) = @_;
    my ($end) = psql('london', 'shop', 'INSERT INTO orders VALUES (0)', 'SELECT pg_current_wal_flush_lsn()') =~ /(\S+)/;
    return $cluster->poll('paris', "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', $what);
}

my $scanner = q{pg_stat_activity WHERE backend_type = 'pg_ha scanner'};
my $end_scanner = "SELECT pg_terminate_backend(pid, 10000) FROM $scanner";

# ---- a scan that holds a snapshot and locks, because it waits for another lock ----

# Returns the process ID of the scanner.
sub wait_for_blocked_scan {
    my $query = "SELECT pid FROM $scanner AND wait_event_type = 'Lock' AND backend_xmin IS NOT NULL";
    return $cluster->poll('paris', $query, qr/./, 'the scanner of paris waits in its transaction', 60);
}

# Other scans give way too, whenever they meet the replay of a lock.
sub gave_way {
    my ($pid) = @_;
    return ok(scalar($cluster->log_text('paris') =~ /\[$pid\] .*terminating background worker/), 'it gave way');
}

$cluster->sql('london', 'CREATE DATABASE shop');
psql('london', 'shop', 'CREATE TABLE orders AS SELECT generate_series(1, 100)');
replays('paris has the database');
psql('paris', 'shop', 'SELECT 1');    # the first session of a database opens every catalog
psql('london', 'shop', q{BEGIN; DELETE FROM orders; PREPARE TRANSACTION 'deletion'},
    q{BEGIN; LOCK pg_ts_template; PREPARE TRANSACTION 'lock'}, 'CREATE TABLE causes_a_scan ()');
my $blocked = wait_for_blocked_scan();
psql('london', 'shop', q{COMMIT PREPARED 'deletion'}, $end_scanner, 'VACUUM orders');
replays('the removal of rows that its snapshot sees is replayed');
gave_way($blocked);

$blocked = wait_for_blocked_scan();
psql('london', 'shop', "BEGIN; $end_scanner; LOCK pg_ts_dict; COMMIT");
replays('a lock on the catalog that it reads is replayed');
gave_way($blocked);
psql('london', 'shop', q{COMMIT PREPARED 'lock'});

# ---- a trial that hangs for longer than PostgreSQL waits for the sessions of a database ----

for my $number (1 .. 3) {
    my $pipe = $cluster->dir . "/pipe$number.so";
    mkfifo($pipe, 0600) or die "mkfifo: $!\n";
    psql('london', 'shop', "CREATE ROLE app$number", "ALTER ROLE app$number SET session_preload_libraries = '$pipe'");
}

# Returns the database of a trial that has just begun to wait.
sub wait_for_hanging_trial {
    my ($name) = @_;
    return $cluster->poll($name, "SELECT datname FROM $scanner AND wait_event = 'Extension' AND backend_xmin IS NULL"
            . q{ AND now() - backend_start BETWEEN '1 s' AND '4 s'}, qr/./, "the trial of $name hangs", 90);
}

my $database = wait_for_hanging_trial('london');
psql('london', 'template1', "CREATE DATABASE copy TEMPLATE $database");
pass('its database can be copied');

$database = wait_for_hanging_trial('paris');
my $trial = $cluster->sql('paris', "SELECT pid FROM $scanner");
my ($child) = grep { $_ != $trial } PgHaCluster::family($trial);
unlike($cluster->must_run('cat', "/proc/$child/maps"), qr/ rw-s .*SYSV/, 'its child would not prevent a start');
$cluster->switch_over('london', 'paris');
$cluster->wait_primary('paris');
ok(PgHaCluster::is_running($trial), 'paris is promoted during that trial');

$cluster->wait_standby_of('london', 'paris');
$database = wait_for_hanging_trial('london');
$trial = $cluster->sql('london', "SELECT pid FROM $scanner");
psql('paris', 'template1', "DROP DATABASE $database WITH (FORCE)");
$cluster->until_true(8, 'london has dropped the database of its trial',
    sub { psql('london', 'template1', "SELECT count(*) FROM pg_database WHERE datname = '$database'") =~ /^0/ });
ok(!PgHaCluster::is_running($trial), 'the replay of DROP DATABASE ends a trial');
done_testing();
