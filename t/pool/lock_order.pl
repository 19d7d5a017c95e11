# SPDX-License-Identifier: PostgreSQL
#
# Beside generated DDL that stops at each of its locks, a reused plan waits and answers as a named statement does.
# "scripts/soak lock-order" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use List::Util qw(any);
use PgHaLockOrderJudge;
use Test::More;

my @seeds = (5 .. 7, 30 .. 40);
my $judge = PgHaLockOrderJudge->new;
is(join('', map { $judge->judge($_) } @seeds), '', 'no wait and no answer differs');
ok($judge->counts->{$_}, "some statements were $_") for 'reused', 'reused and waited', 'planned again';

# The planner locks all indexes of the table.
$judge->named_client->must('SET plan_cache_mode = force_custom_plan');
ok((any { $judge->judge($_) } @seeds), 'control: a statement that is planned each time differs');
$judge->stop;
done_testing();
