# SPDX-License-Identifier: PostgreSQL
#
# Clients that share one backend get the answers and settings of direct connections, in generated scripts.
# "scripts/soak session-state" is the long run.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaStateJudge;
use Test::More;

my $judge = PgHaStateJudge->new(limit => 900);
is(join('', map { $judge->judge($_) } 1 .. 20), '', 'no script differs');
cmp_ok($judge->counts->{$_}, '>', 0, "the scripts have $_") for 'role changes', 'switchovers';
cmp_ok($judge->counts->{transactions} - $judge->counts->{'with an error'}, '>', 150, 'and transactions that succeed');
$judge->stop;

done_testing();
