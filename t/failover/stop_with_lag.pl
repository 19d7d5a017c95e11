# SPDX-License-Identifier: PostgreSQL
#
# A fast shutdown of the primary loses no commit, even if no standby had to confirm it and both flush slowly.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaSafety;
use Test::More;
use Time::HiRes qw(sleep time);

my $cluster = PgHaCluster->new(files => ['slow_flush.so'],
    settings => "pg_ha.synchronous = off\npg_ha.max_lag_on_failover = 1GB\nfsync = on\nmax_wal_size = 1GB\n");
$cluster->{given}{preload} = $cluster->dir . '/slow_flush.so';
$cluster->start_all;

my $were_unfit;

# Holds the standbys' WAL flushes until $seconds after the stop. Returns what the stopped primary has logged.
sub stop_with_lag {
    my ($table, $seconds, $more_mb) = @_;
    my $rows = 500;
    my $old = $cluster->wait_whole;
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->sql($old, "CREATE TABLE $table (n int)");
    $cluster->poll($_, "SELECT count(*) FROM $table", 0, "$_ has the table") for @standbys;
    my @held = map { $cluster->data($_) . '/pg_wal/held' } @standbys;
    my $held_at = time;
    PgHaCluster::write_file($_, '') for @held;
    $cluster->sql($old, "INSERT INTO $table VALUES (0)");
    $cluster->poll($_, 'SELECT count(*) FROM pg_stat_activity WHERE wait_event ILIKE $$WALSync$$', qr/^[1-9]/,
        "$_ waits for its disk") for @standbys;
    $cluster->sql($old, "SELECT pg_logical_emit_message(false, 'filler', repeat('x', $more_mb << 20))");
    $cluster->sql($old, "SET synchronous_commit = off; INSERT INTO $table SELECT generate_series(2, $rows)");

    my $log = $cluster->log_size($old);
    $cluster->request_stop($old, 'fast');
    $were_unfit = time - $held_at > 2;    # a standby reports a hanging disk after 3 s
    sleep $seconds;
    unlink @held;
    my $new = $cluster->wait_primary(@standbys);
    safety(is($cluster->sql($new, "SELECT count(*) FROM $table"), $rows, "no row is lost by a lag of $seconds s"));
    $cluster->start($old);
    $cluster->wait_home($old);
    my $text = $cluster->log_text($old, $log);
    unlike($text, qr/pg_ha_rejoin/, "$old needs no rewind");
    return $text;
}

my $skips = qr/skipping the shutdown checkpoint/;
unlike(stop_with_lag('few', 4, 0), $skips, 'that stop had a shutdown checkpoint');

# More WAL than the sockets hold, so the primary has to stay as well.
my $text = stop_with_lag('many', 8, 40);
SKIP: {
    skip 'this machine is busy: the standbys were unfit before the stop', 1 if $text !~ $skips && $were_unfit;
    like($text, $skips, 'that stop had none');
}
done_testing();
