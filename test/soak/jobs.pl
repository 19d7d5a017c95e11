# SPDX-License-Identifier: PostgreSQL
#
# Switches over again and again under the clients of jobs.js, which use LISTEN and advisory locks through a router.
# Started by scripts/soak jobs. Prints the counts, and exits with 1 unless the run shows what it must.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use File::Spec;
use Getopt::Long;
use JSON::PP qw(decode_json);
use List::Util qw(sum0);
use PgHaCluster;
use PgHaRouter;
use SoakCluster qw(restart_rolling wait_whole);
use Test::More;
use Time::HiRes qw(time sleep);

GetOptions('rounds=i' => \my $rounds, 'pool=i' => \my $pool) or exit 2;
Test::More->builder->output(File::Spec->devnull);

my $program = PgHaCluster::read_file("$FindBin::Bin/../clients/jobs.js");    # the servers' user may not see this tree
my $cluster = PgHaCluster->new(limit => 86_400, settings => "pg_ha.fence_wait = -1\nlog_checkpoints = off\n");
my $dir = $cluster->dir;
$cluster->start_all;
my $primary = wait_whole($cluster);
my $router = PgHaRouter->new($cluster, options => $pool ? [ qw(--pool-mode transaction --pool-size), $pool ] : []);
PgHaCluster::write_file("$dir/jobs.js", $program);
my $clients = $cluster->start_program('clients', 'node', "$dir/jobs.js", $router->port, $dir,
    map { $cluster->node($_)->{port} } $cluster->names);
$cluster->poll($primary, q{SELECT count(*) FROM ha_routed_sessions WHERE reason_code = 'listen'}, 3, 'clients listen');

my ($began, $with_holder) = (time, 0);
for my $round (1 .. $rounds) {
    sleep rand;
    $with_holder += $cluster->sql($primary, q{SELECT count(*) FROM ha_routed_sessions
        WHERE reason_code = 'advisory_locks'});
    $cluster->switch_over($primary);
    $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    $primary = wait_whole($cluster);
    printf STDERR "%d of %d rounds after %.0f s\n", $round, $rounds, time - $began if $round % 10 == 0;
}
for my $mode (qw(fast smart)) {
    $cluster->stop($primary, $mode);
    $cluster->wait_primary(grep { $_ ne $primary } $cluster->names);
    $cluster->start($primary);
    $primary = wait_whole($cluster);
}
restart_rolling($cluster);
wait_whole($cluster);

PgHaCluster::write_file("$dir/stop", '');
$cluster->until_true(120, 'the clients have finished', sub { !PgHaCluster::is_running($clients) });
print PgHaCluster::read_file("$dir/clients.log");
my ($work, $faults) = @{ decode_json(PgHaCluster::read_file("$dir/counts.json")) }{qw(work faults)};
$faults->{sessions_ended_by_router} = sum0 $router->metrics =~ /^pg_ha_router_sessions_ended_total\S+ (\d+)/mg;
$work->{switchovers_with_a_lock_holder} = $with_holder;
printf "%d switchovers, a fast and a smart shutdown, and a rolling restart in %.0f s\n", $rounds, time - $began;
for my $counts ($work, $faults) {
    printf "%8d %s\n", $counts->{$_}, tr/_/ /r for sort keys %$counts;
}

ok($work->{$_}, "the run has $_") for sort keys %$work;
if ($ENV{PG_HA_PLANTED_BUG}) { ok($faults->{$_}, "the control shows $_") for qw(notification_gaps second_holders); }
else { is($faults->{$_}, 0, "there are no $_") for sort keys %$faults; }
done_testing();
