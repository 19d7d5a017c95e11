# SPDX-License-Identifier: PostgreSQL
#
# How much more memory a server takes with pg_ha: all its processes, beside those of a server without it, after the same work.
# Data is what they have allocated, each page counted once; shared memory is what is reserved for pg_ha; code is what of
# pg_ha.so and protobuf is in memory, once for each host.
#
# Started by scripts/bench overhead.  Prints a JSON line for the primary and one for a standby; the table goes to stderr.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../../t/lib/*";
use List::Util qw(sum0);
use PgHaCluster;
use PgHaStock;
use Test::More;

open my $quiet, '>', '/dev/null' or die $!;
Test::More->builder->output($quiet);

my %common = (settings => "autovacuum = off\n");    # its workers come and go
my $with = PgHaCluster->new(%common);
$with->start_all;
my $without = PgHaCluster->new(%common, nodes => [qw(stock stock1 stock2)]);
start_stock($without, $without->names);
for my $cluster ($with, $without) {
    pgbench($cluster, ($cluster->names)[0], @$_) for [qw(-i -q)], [qw(-c 4 -n -t 1000)];
}

# The maps of its processes, but for clients' sessions.
sub maps {
    my ($cluster, $name, $file) = @_;
    my @own = grep { PgHaCluster::read_file("/proc/$_/cmdline") !~ /^postgres: postgres / } PgHaCluster::family($cluster->postmaster($name));
    return join '', map { PgHaCluster::read_file("/proc/$_/$file") } @own;
}
sub data_kb { return sum0(maps(@_, 'smaps_rollup') =~ /^Pss_Anon: +(\d+)/mg); }

# The three servers share these pages, so their parts add up to what one host needs.
my $code = sum0(map { maps($with, $_, 'smaps') =~ /^\S+ r[^\n]*(?:pg_ha\.so|libprotobuf)\S*\n.*?^Pss: +(\d+)/msg } $with->names);
my $shared = $with->sql('london', q{SELECT sum(allocated_size)::int / 1024 FROM pg_shmem_allocations WHERE name LIKE 'pg_ha%'});
print STDERR "\n| more memory with pg_ha | data | shared memory | code | together |\n|---|---|---|---|---|\n";
for ([qw(primary london stock)], [qw(standby paris stock1)]) {
    my ($role, $ours, $stock) = @$_;
    my $data = data_kb($with, $ours) - data_kb($without, $stock);
    print STDERR '| ', join(' | ', $role, map { sprintf '%.1f MiB', $_ / 1024 } $data, $shared, $code, $data + $shared + $code), " |\n";
    print qq({"measure": "memory_$role", "data_kb": $data, "shared_kb": $shared, "code_kb": $code}\n);
}
done_testing();
