# SPDX-License-Identifier: PostgreSQL
#
# The router's CPU time for each statement, beside that of an earlier release. Both use the same servers, in turn.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), "$FindBin::Bin/../bench", $FindBin::Bin;
use Bench qw(cpu_us figure header in_turn median_interval options pgbench);
use Figures qw(row);
use PgHaCluster;
use PgHaRouter;
use Test::More;

my %option = options(rounds => 7);
my $cluster = PgHaCluster->new(limit => 7200, segment_mb => 16,
    settings => "shared_buffers = 64MB\npg_ha.lease_duration = '10s'\n");
$cluster->start_all;
pgbench($cluster, $cluster->node('london')->{port}, qw(-i -q));
my $old = do { local $ENV{PG_HA_BINDIR} = $ENV{PG_HA_EARLIER_BINDIR}; PgHaRouter->new($cluster, split => 1) };
my $new = PgHaRouter->new($cluster, split => 1);
my $alone = PgHaRouter->new($cluster, split => 1, options => [qw(--split-consistency router)]);

# The name, this tree's router, its port, the statements of a transaction, and the arguments of pgbench.
my @loads = (
    (map { [ "reads, $_", $new, 'port', 1, '-S', '-M', $_ ] } qw(simple extended prepared)),
    [ 'write transactions, prepared', $new, 'port', 5, qw(-N -M prepared) ],
    [ 'split port, prepared', $new, 'split_port', 1, qw(-S -M prepared) ],
    [ 'the same with `--split-consistency router`', $alone, 'split_port', 1, qw(-S -M prepared) ],
);

print header('load', 'earlier release, CPU µs per statement', 'this tree', 'ratio (95 % interval)');
for my $load (@loads) {
    my ($name, $current, $port, $statements, @arguments) = @$load;
    my %us;
    for my $router (map { in_turn($_, $old, $current) } 1 .. $option{rounds}) {
        my $before = cpu_us($router->pid);
        my $out = pgbench($cluster, $router->$port, qw(-n -c 8 -j 2 -T 1), @arguments);
        my ($count) = $out =~ /actually processed: (\d+)/ or $cluster->give_up("pgbench: $out");
        push @{ $us{$router} }, (cpu_us($router->pid) - $before) / $count / $statements;
    }
    print row($name, (map { figure('%.1f', $us{$_}) } $old, $current),
        median_interval('%.2f', [ map { $us{$current}[$_] / $us{$old}[$_] } 0 .. $option{rounds} - 1 ]));
}
done_testing();
