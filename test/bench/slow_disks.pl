# SPDX-License-Identifier: PostgreSQL
#
# Delays every flush on all servers. Counts the failovers that this alone causes under a writing client. Then kills the
# primary, and measures the time until a commit succeeds again: with pg_ha, and with PostgreSQL alone, which this script
# promotes at once. Started by scripts/bench slow-disks.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use Getopt::Long;
use PgHaSlowDisks;
use PgHaStock;
use Test::More;
use Time::HiRes qw(sleep time);

my ($seconds, @delays) = (40);
GetOptions('delay=i' => \@delays, 'seconds=i' => \$seconds) or exit 2;
Test::More->builder->output('/dev/null');
STDOUT->autoflush;

sub new_cluster { return PgHaSlowDisks->new(segment_mb => 16, limit => 900, settings => $_[0]); }

sub start_writing {
    my ($cluster, $ms) = @_;
    add_spare_segments($cluster, 'london', 4);
    $cluster->ledger->start;
    $cluster->ledger->wait(20, 'on fast disks');
    $cluster->delay_flushes($ms);
    $cluster->ledger->wait(5, 'on slow disks');
    return;
}

# $promote runs right after the kill.
sub downtime {
    my ($cluster, $promote) = @_;
    my $ledger = $cluster->ledger;
    my $begun = time;
    kill 'KILL', PgHaCluster::family($cluster->postmaster('london'));
    $promote->();
    $cluster->until_true(240, 'a commit succeeds',
        sub { $ledger->acknowledged('paris') + $ledger->acknowledged('rome') });
    my $downtime = time - $begun;
    $cluster->delay_flushes(0);
    $ledger->verify($ledger->acknowledged('paris') ? 'paris' : 'rome');
    $cluster->end;
    return $downtime;
}

sub with_pg_ha {
    my ($ms) = @_;
    my $cluster = new_cluster('');
    $cluster->start_all;
    my $term = $cluster->sql('london', 'SELECT term FROM ha_cluster');
    start_writing($cluster, $ms);
    my $end = time + $seconds;
    $cluster->change_configuration('london');
    $cluster->sql('london', 'SELECT pg_switch_wal()', 60);
    sleep 0.1 while time < $end;
    $cluster->ledger->wait(5, 'before the kill');
    my $failovers = $cluster->sql('paris', "SELECT term - $term FROM ha_cluster");
    return ($failovers, downtime($cluster, sub { }));
}

sub with_script {
    my ($ms) = @_;
    my $cluster = new_cluster("wal_retrieve_retry_interval = '1ms'\n");
    start_stock($cluster, $cluster->names);
    $cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    $cluster->sql('paris', $_) for q{ALTER SYSTEM SET synchronous_standby_names = 'rome'}, 'SELECT pg_reload_conf()';
    my $upstream = sprintf 'host=%s port=%d user=postgres application_name=rome',
        @{ $cluster->node('paris') }{qw(host port)};
    $cluster->sql('rome', "ALTER SYSTEM SET primary_conninfo = '$upstream'");
    start_writing($cluster, $ms);
    # Rome must not have WAL that paris lacks.
    kill 'STOP', $cluster->process('rome', 'walreceiver');
    $cluster->ledger->wait(1, 'which only paris has');
    return downtime($cluster, sub {
        kill 'CONT', $cluster->process('rome', 'walreceiver');
        kill 'HUP', $cluster->postmaster('rome');
        $cluster->sql('paris', 'SELECT pg_promote(wait => false)');
    });
}

my $format = "%9s %19s %9s %10s %6s\n";
printf $format, 'flush, ms', 'needless failovers', 'pg_ha, s', 'script, s', 'ratio';
for my $ms (@delays ? @delays : (100, 300, 1000, 2000)) {
    my ($failovers, $own) = with_pg_ha($ms);
    my $floor = with_script($ms);
    printf $format, $ms, $failovers, map { sprintf '%.2f', $_ } $own, $floor, $own / $floor;
    is($failovers, 0, 'the primary has stayed');
}
done_testing();
