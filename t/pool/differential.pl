# SPDX-License-Identifier: PostgreSQL
#
# Generated conversations that share two backends get the same messages as from one PostgreSQL server.
# "scripts/soak differential --pool-size 3" is the long run, and has the negative control.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaPooledDifferential;
use Test::More;

my $test = PgHaPooledDifferential->new(2, limit => 900);
is(join('', $test->round(seeds => [ 1 .. 14 ], switchovers => 2)), '', 'no conversation differs');
cmp_ok($test->counts->{steps}, '>', 1200, 'most conversations have run to their end');

$test->stop;
done_testing();
