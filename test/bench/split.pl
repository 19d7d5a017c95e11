# SPDX-License-Identifier: PostgreSQL
#
# Read/write splitting by the router and by Pgpool-II, under the read-heavy mix of pool_client.cpp. Started by
# scripts/bench split. Exits with 1 if a read through the router is stale.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use Bench qw(cpu_us figure header in_turn options percent);
use Figures qw(row thousands);
use List::Util qw(sum0);
use PgHaCluster;
use PgHaRouter;
use PoolClient;
use Proxies;
use Test::More;
use Versions;

my %option = options(rounds => 9, reads => 16_000);
my $sessions = 8;
my $operations = int(($option{reads} - 1) / $sessions) + 1;    # each makes about one read
my $cluster = PgHaCluster->new(limit => 7200, files => ['pool_client'], more_ports => 4, segment_mb => 16,
    settings => "pg_ha.lease_duration = '10s'\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;
my $client = PoolClient->new($cluster, $primary);
my $pgpool = Proxies::start_pgpool($cluster, $primary, $client->standbys);
my $router = PgHaRouter->new($cluster, split => 1);
my @paths = (
    { name => 'pg_ha_router, split port', port => $router->split_port, pid => $router->pid },
    $pgpool,
    { name => 'pg_ha_router, write port', port => $router->port, pid => $router->pid },
);

sub measure {
    my ($path) = @_;
    my %process = (proxy => $path->{pid}, all => $$);
    my %before = map { $_ => cpu_us($process{$_}) } keys %process;
    my $result = $client->run($sessions, $operations, $path->{port});
    push @{ $path->{"$_ cpu"} }, (cpu_us($process{$_}) - $before{$_}) / $result->{statements} for keys %process;
    $path->{$_} += $result->{$_} for qw(reads stale);
    $path->{on_standbys} += sum0 @$result{ $client->standbys };
    return;
}

for my $round (1 .. $option{rounds}) { measure($_) for in_turn($round, @paths); }
Proxies::stop($cluster, $pgpool);
print "\n", versions('Pgpool-II'), "\n";
print header('path', 'reads', 'on standbys', 'stale', 'CPU µs per statement: proxy', 'all processes');
for my $path (@paths) {
    print row($path->{name}, thousands($path->{reads}), percent(@$path{qw(on_standbys reads)}),
        thousands($path->{stale}), map { figure('%.0f', $path->{"$_ cpu"}) } qw(proxy all));
}
is($paths[0]{stale}, 0, 'no read through the split port is stale');
done_testing();
