# SPDX-License-Identifier: PostgreSQL
#
# A fast shutdown of the primary loses no commit, even if no standby had to confirm it and both flush slowly.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use Test::More;
use Time::HiRes qw(sleep);

my $cluster = PgHaCluster->new(files => ['slow_flush.so'],
    settings => "pg_ha.synchronous = off\npg_ha.max_lag_on_failover = 1GB\nfsync = on\nmax_wal_size = 1GB\n");
$cluster->{given}{preload} = $cluster->dir . '/slow_flush.so';
$cluster->start_all;

# With this setting of PostgreSQL 19, a walsender would exit without waiting for its standby.
if ($cluster->sql($cluster->wait_whole, 'SHOW server_version_num') >= 190_000) {
    for my $name ($cluster->names) {
        $cluster->sql($name, 'ALTER SYSTEM SET wal_sender_shutdown_timeout = 0');
        $cluster->sql($name, 'SELECT pg_reload_conf()');
    }
}

my $rows = 500;

sub hold_flushes {
    my (@standbys) = @_;
    PgHaCluster::write_file($cluster->data($_) . '/pg_wal/held', '') for @standbys;
    return;
}

sub insert_other_rows {
    my ($primary, $table) = @_;
    $cluster->sql($primary, "SET synchronous_commit = off; INSERT INTO $table SELECT generate_series(2, $rows)");
    return;
}

# The last rows wait in the sockets, while the standbys flush the first row.
sub stop_with_little_wal {
    my ($table, $old, @standbys) = @_;
    hold_flushes(@standbys);
    $cluster->sql($old, "INSERT INTO $table VALUES (0)");
    $cluster->poll($_, 'SELECT count(*) FROM pg_stat_activity WHERE wait_event ILIKE $$WALSync$$', qr/^[1-9]/,
        "$_ waits for its disk") for @standbys;
    insert_other_rows($old, $table);
    $cluster->request_stop($old, 'fast');
    return;
}

# More WAL than the sockets hold, so the primary has to stay as well. It skips its checkpoint only for a fit standby,
# and a standby is unfit once its disk has hung for 3 s. So the disks begin to hang only with the stop, and until then
# the walsenders stand still. A standby closes a stream that is silent for three heartbeats, so these are made rare.
sub stop_with_much_wal {
    my ($table, $old, @standbys) = @_;
    $cluster->sql($old, "SELECT ha_set($_)") for q{'lease_duration', '30s'}, q{'heartbeat_interval', '8s'};
    $cluster->poll($_, q{SELECT value FROM ha_settings WHERE name = 'heartbeat_interval'}, '8s', "$_ has that value")
        for @standbys;
    my @senders = map { $cluster->hold_stream($old, $_) } @standbys;
    $cluster->sql($old, "INSERT INTO $table VALUES (0)");
    $cluster->sql($old, "SELECT pg_logical_emit_message(false, 'filler', repeat('x', 40 << 20))");
    insert_other_rows($old, $table);
    $cluster->wait_ready($old);
    $cluster->request_stop($old, 'fast');
    hold_flushes(@standbys);
    kill 'CONT', @senders;
    return;
}

# Holds the standbys' WAL flushes until $seconds after $stop. Returns what the stopped primary has logged.
sub stop_with_lag {
    my ($table, $seconds, $stop) = @_;
    my $old = $cluster->wait_whole;
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->sql($old, "CREATE TABLE $table (n int)");
    $cluster->poll($_, "SELECT count(*) FROM $table", 0, "$_ has the table") for @standbys;
    my $log = $cluster->log_size($old);
    $stop->($table, $old, @standbys);
    sleep $seconds;
    unlink map { $cluster->data($_) . '/pg_wal/held' } @standbys;
    my $new = $cluster->wait_primary(@standbys);
    safety(is($cluster->sql($new, "SELECT count(*) FROM $table"), $rows, "no row is lost by a lag of $seconds s"));
    $cluster->start($old);
    $cluster->wait_home($old);
    my $text = $cluster->log_text($old, $log);
    unlike($text, qr/pg_ha_rejoin/, "$old needs no rewind");
    return $text;
}

my $skips = qr/skipping the shutdown checkpoint/;
unlike(stop_with_lag('few', 4, \&stop_with_little_wal), $skips, 'that stop had a shutdown checkpoint');
like(stop_with_lag('many', 8, \&stop_with_much_wal), $skips, 'that stop had none');
done_testing();
