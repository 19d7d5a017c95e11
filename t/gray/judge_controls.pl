# SPDX-License-Identifier: PostgreSQL
#
# The negative controls of "scripts/soak gray". A setting makes real servers break each of its main rules, and its other
# checks get recorded events. shared_pause.pl and large_flush.pl have the controls of the rules on failovers.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use PgHaGrayEvents;
use PgHaGrayJudge;
use PgHaGrayPlan;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;

sub judge_of {
    my ($case, %options) = @_;
    return PgHaGrayJudge->new(case => PgHaGrayPlan::parse("standbys=normal,$case"), lease => '5s',
        name => 'the judge finds ' . ($options{finds} // ''), %options);
}

sub codes { my %findings = @_; return join ' ', sort keys %findings; }

# -- recorded events
PgHaCluster::write_file("$ENV{PG_HA_TMP}/events.log", <<'END');
1 london term 1
1 london route 503
1 london promise 1
1 paris promise 1
2 london visits received 100
3 paris received 100
4 paris named london
4 rome unnamed london
9 london visits unsent 200
10 paris promise 0
16 paris unnamed london
16 rome unnamed london
16 rome unnamed paris
21 paris term 2
21 paris visits later 150
22 paris route 200
23 rome route 200
24 rome route 200
25 paris route 200
END
my $events = PgHaGrayEvents->new("$ENV{PG_HA_TMP}/events.log")->refresh;
my %owed = (sync => 'received unsent later', async => 'received later');
is(join(' ', $events->owed_rows(PgHaGrayPlan::parse("fault=firewall,mode=$_"))), $owed{$_}, "the rows that $_ owes")
    for sort keys %owed;
my %seen = (serving => 'london', is_down => 1, unrouted => ($events->unrouted(0, 'london'))[0], must_serve => 1,
    promising => [ $events->promising(0) ], has_election => $events->has_election, stalled => 4,
    primaries => [ $events->primaries ], job_unfinished => 1, unnamed => [ $events->unnamed(0, 15, 'london') ]);
is("@{ $seen{unnamed} }", 'rome:london', 'the member that has not named the fault in time');
is("@{ $seen{primaries} }", 'paris rome paris', 'the order of the primaries');
my $judge = judge_of('fault=stalled_wal');
is(codes(map { $judge->$_(\%seen) } qw(check_rows check_role check_status check_repetition)),
    'false_promise job_unfinished needless_failover no_recovery primary_not_routed repeated_failover unnamed_fault',
    'the other checks report what the events show');

# -- real servers
PgHaGrayJudge::test_all(
    judge_of('fault=hung_postmaster', finds => 'slower_than_kill', switchover => 60,
        changes => { 'pg_ha.unfit_primary_timeout' => 0 }),
    judge_of('fault=read_only_tablespace', finds => 'worse_with_verdicts', detection => 60,
        changes => { 'pg_ha.unfit_primary_timeout' => 1, 'pg_ha.promotion_command' => q{'sleep 20'} }),
    judge_of('fault=hung_postmaster,standbys=damaged', finds => 'damaged_copy_serves', detection => 60,
        changes => { 'pg_ha.ignored_checks' => 'data_damaged' }),
    judge_of('fault=aborted_wal,load=commits', finds => 'rows_lost', detection => 60,
        changes => { synchronous_commit => 'off', wal_writer_delay => 10_000 }),
    judge_of('fault=killed,hosts=login_rule', finds => 'unreported_difference',
        first_standby => 'pg_ha.ignored_checks = config_differs'),
    judge_of('fault=killed,standbys=normal+normal,hosts=login_rule+same', finds => 'flawed_successor',
        first_standby => 'pg_ha.failover_priority = 200'),
);
done_testing();
