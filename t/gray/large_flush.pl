# SPDX-License-Identifier: PostgreSQL
#
# Each member's disk is throttled, and the WAL's flush waits behind that of a new index. That may depose one primary,
# but the next one builds the index.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use PgHaGrayJudge;
use PgHaGrayPlan;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;

my %options = (case => PgHaGrayPlan::parse('fault=throttled_disk,member=all,load=index'), lease => '5s',
    detection => 45, switchover => 60);
PgHaGrayJudge::test_all(
    PgHaGrayJudge->new(%options, name => 'the index is built after one failover at most'),
    PgHaGrayJudge->new(%options, name => 'control: without the longer timeout it deposes the next primary too',
        planted => 'resignations_forgotten', finds => 'repeated_failover'),
);
done_testing();
