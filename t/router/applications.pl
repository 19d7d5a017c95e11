# SPDX-License-Identifier: PostgreSQL
#
# pg_repack, and the clients who write to its table, are not worse off behind a router or a pool than behind HAProxy.
# "scripts/soak applications" is the long run, with further applications and faults.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Test::More;
use Trial;

plan skip_all => 'needs HAProxy and pg_repack'
    if !-x $PgHaHaproxy::program || !-x PgHaCluster::default_bindir() . '/pg_repack';
PgHaRouter::use_own_network();

my $trial = Trial->new(name => 'pg_repack');
my $pool = $trial->{instances}{pool};
$trial->{cluster}->until_true(120, 'pg_repack has run directly and through the pool',
    sub { $pool->logged('repacked') > 1 || $pool->logged('stalled') });
$trial->inject('switchover');
my $result = $trial->count;
is_deeply([ Trial::findings($result) ], [], 'no count is higher than behind HAProxy') or diag explain $result;
is($result->{$_}{lost}, 0, "$_: no accepted row is lost") for @Trial::paths;
cmp_ok($result->{pool}{errors}, '<=', 1, 'in the pool, at most the run of pg_repack has failed');
cmp_ok($result->{haproxy}{errors}, '>', 1, 'control: behind HAProxy, the clients have got errors');
done_testing();
