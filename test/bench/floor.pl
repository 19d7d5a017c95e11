# SPDX-License-Identifier: PostgreSQL
#
# What a failover takes PostgreSQL itself.  Three servers run without pg_ha.  This script kills the primary, so it has nothing to
# notice and nobody to elect: at once it promotes one standby and points the other there.  Its client is connected already, and the
# only one.  The figure of a round is the time from the kill to the answer of the first commit that both servers have.
#
# Started by scripts/bench failover.  Prints JSON lines as failover.pl does.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use JSON::PP;
use PgHaCluster;
use PgHaSession;
use PgHaStock;
use Test::More;
use Time::HiRes qw(time);

my ($rounds, $segment_mb, $spare) = (30, 16, 4);
GetOptions('rounds=i' => \$rounds, 'segment=i' => \$segment_mb, 'spare=i' => \$spare) or exit 2;
open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);
$| = 1;

my $what = 'PostgreSQL alone, promoted by who kills it';

# Rome reads its new upstream with the next reload.
sub ready_cluster {
    my ($share) = @_;
    my $cluster = PgHaCluster->new(segment_mb => $segment_mb, settings => "fsync = on\nwal_retrieve_retry_interval = '1ms'\n");
    start_stock($cluster, $cluster->names);
    $cluster->sql('london', 'CREATE TABLE commits (id int)');
    fill_segment($cluster, 'london', $share);
    add_spare_segments($cluster, 'london', $spare);
    my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has all WAL") for qw(paris rome);
    $cluster->sql('paris', $_) for q{ALTER SYSTEM SET synchronous_standby_names = 'rome'}, 'SELECT pg_reload_conf()';
    $cluster->sql('rome', sprintf q{ALTER SYSTEM SET primary_conninfo = 'host=%s port=%d user=postgres application_name=rome'},
        @{ $cluster->node('paris') }{qw(host port)});
    $cluster->must_run(qw(sync -f), $cluster->dir);    # the copies
    return $cluster;
}

sub one_round {
    my ($round) = @_;
    my $cluster = ready_cluster(($round - 0.5) / $rounds);
    my $client = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node('paris')->{port});
    $client->ask('TABLE commits');
    my @victims = PgHaCluster::family($cluster->postmaster('london'));
    my $begun = time;
    kill 'KILL', @victims;
    kill 'HUP', $cluster->postmaster('rome');
    $client->ask(q{SELECT pg_promote(wait => false); DO 'BEGIN WHILE pg_is_in_recovery() LOOP PERFORM pg_sleep(0.001); END LOOP; END'});
    my $open = time;
    my $answer = $client->ask('INSERT INTO commits VALUES (1) RETURNING id') // 'no answer';
    my $ms = 1000 * (time - $begun);
    $cluster->give_up("the first commit: $answer") if $answer ne '1';
    is($cluster->sql('paris', q{SELECT sync_state FROM pg_stat_replication}), 'sync', 'it has waited for rome');
    printf STDERR "%s: round %d of %d: open for writes after %.0f ms, %.0f ms without writes\n", $what, $round, $rounds, 1000 * ($open - $begun), $ms;
    $client->leave;
    $cluster->end;
    return ($ms, 1000 * ($open - $begun));
}

my (@ms, @open);
for my $round (1 .. $rounds) {
    ($ms[ $round - 1 ], $open[ $round - 1 ]) = one_round($round);
    my ($median, $p99, $max) = map { 0 + sprintf '%.2f', percentile($_, @ms) } 0.5, 0.99, 1;
    print JSON::PP->new->canonical->encode({ fault => 'floor', what => sprintf('%s (open for writes after %.0f ms)', $what, percentile(0.5, @open)),
        segment_mb => $segment_mb, spare => $spare, n => $round, wanted => $rounds, median_ms => $median, p99_ms => $p99, max_ms => $max }), "\n";
}
done_testing();
