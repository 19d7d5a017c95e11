# SPDX-License-Identifier: PostgreSQL
#
# The router's CPU time for each statement, beside the router of an earlier release on the same servers.
# Started by scripts/bench router. Prints a Markdown table.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../t/lib", "$FindBin::Bin/..", $FindBin::Bin;
use Bench qw(cpu_us figure header in_turn options pgbench);
use Figures qw(row);
use PgHaCluster;
use PgHaRouter;
use Test::More;

my %option = options(rounds => 6, seconds => 2);
my $cluster = PgHaCluster->new(limit => 3600, settings => "shared_buffers = 64MB\npg_ha.lease_duration = '10s'\n");
$cluster->start_all;
pgbench($cluster, $cluster->node($cluster->wait_whole)->{port}, qw(-i -q -s 1));

my @routers = map { local $ENV{PG_HA_BINDIR} = $_; PgHaRouter->new($cluster, split => 1) }
    @ENV{qw(PG_HA_EARLIER_BINDIR PG_HA_BINDIR)};

# A load has its name, the router's port, the statements in a transaction, and the arguments of pgbench.
my @loads = (
    (map { [ "reads, $_", 'port', 1, '-S', '-M', $_ ] } qw(simple extended prepared)),
    [ 'writes, prepared', 'port', 5, qw(-N -M prepared) ],
    [ 'reads, prepared, split port', 'split_port', 1, qw(-S -M prepared) ],
);

print header('load', 'earlier release, CPU µs per statement', 'this release');
for my $load (@loads) {
    my ($name, $port, $statements, @arguments) = @$load;
    my %samples;
    for my $router (map { in_turn($_, @routers) } 1 .. $option{rounds}) {
        my $before = cpu_us($router->pid);
        my $out = pgbench($cluster, $router->$port, qw(-n -c 8 -j 2 -T), $option{seconds}, @arguments);
        my ($count) = $out =~ /actually processed: (\d+)/ or $cluster->give_up("pgbench: $out");
        push @{ $samples{$router} }, (cpu_us($router->pid) - $before) / $count / $statements;
    }
    print row($name, map { figure('%.1f', $samples{$_}) } @routers);
}

done_testing();
