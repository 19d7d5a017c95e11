# SPDX-License-Identifier: PostgreSQL
#
# Storage that all members share pauses below the page cache. No member is better, so the primary keeps its role. If
# only the primary's device stops, a standby proves that its own disk works, and takes over.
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

sub judge_of {
    my ($name, $case, @options) = @_;
    return PgHaGrayJudge->new(name => $name, case => PgHaGrayPlan::parse($case), lease => '5s', @options);
}

PgHaGrayJudge::test_all(
    judge_of('a shared pause causes no failover', 'fault=paused_pool,member=all,load=commits', switchover => 30),
    judge_of('control: without the test flush it does', 'fault=paused_pool,member=all,standbys=normal',
        switchover => 30, planted => 'flush_not_proven', finds => 'needless_failover'),
    judge_of('a dead disk costs at most 10 s more than kill -9', 'fault=dead_device,load=commits'),
);
done_testing();
