# SPDX-License-Identifier: PostgreSQL
#
# The long run of t/lib/clients/PgHaCrowd.pm: thousands of clients share a pool while the primary is killed again and
# again. Started by scripts/soak pool. Prints a table.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(header);
use Figures qw(row thousands);
use File::Spec;
use Getopt::Long;
use List::Util qw(max);
use PgHaCluster;
use PgHaCrowd;
use PgHaPool qw(logins_of);
use ScramUser;
use Test::More;

GetOptions(\my %option, map { "$_=i" } qw(rounds clients pool-size threads)) or exit 2;
Test::More->builder->output(File::Spec->devnull);
STDOUT->autoflush(1);

my $cluster = PgHaCluster->new(limit => 86_400,
    settings => "pg_ha.lease_duration = '2s'\npg_ha.min_sync_standbys = 1\nlog_connections = on\n"
        . "pg_ha.on_lost_transaction = error\n");
$cluster->start_all(\&ScramUser::create);
my $primary = $cluster->wait_whole;
$cluster->sql($primary, PgHaCrowd::setup());
my $pool = PgHaPool->new($cluster, $option{'pool-size'},
    options => [ '--max-connections', $option{clients} + 10, '--threads', $option{threads} ]);
my $crowd = PgHaCrowd->new($cluster, $pool->clients($option{clients}, password => $ScramUser::password));
$crowd->serve_each_client;

my ($began, $logins, $most_logins) = (time, logins_of($cluster, 'app'), 0);
for my $round (1 .. $option{rounds}) {
    my $old = $primary;
    $primary = $crowd->kill_primary($old, $round % 2);
    $cluster->launch($old);
    $crowd->serve_each_client;
    $primary = $cluster->wait_whole;
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    (my $before, $logins) = ($logins, logins_of($cluster, 'app'));
    $most_logins = max($most_logins, $logins - $before);
    printf STDERR "%d of %d rounds after %d s\n", $round, $option{rounds}, time - $began if $round % 10 == 0;
}
my $counts = $crowd->verify($primary);
print header('clients', 'pool size', 'failovers', 'acknowledged rows', 'lost', 'doubled', 'SQLSTATE 40001',
    'other errors or closed connections', 'most logins after a failover');
print row(map { thousands($_) } @option{qw(clients pool-size rounds)}, $crowd->acknowledged, @$counts{qw(lost doubled)},
    $crowd->rolled_back, $counts->{unexpected}, $most_logins);
print grep { /^pg_ha_router_(?:sessions|interrupted)_/ } split /^/, $pool->metrics;
cmp_ok($most_logins, '<=', $option{'pool-size'}, 'a failover causes no more logins than the pool has backends');
ok($pool->metric('pg_ha_router_interrupted_requests_total{outcome="committed"}'), 'commits have been looked up');
done_testing();
