# SPDX-License-Identifier: PostgreSQL
#
# Under transaction replay, generated transactions commit only histories that PostgreSQL could have produced.
# "scripts/soak histories" is the long run, which also has PostgreSQL's isolation tests.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaContention;
use PgHaHistories;
use PgHaIsolation;
use PgHaSafety;
use Test::More;

my $spec = PgHaIsolation::parse('transfer', <<'END');
setup { CREATE TABLE stock AS SELECT 1 AS item, 10 AS amount; CREATE TABLE sale (amount int) }
session seller
setup { BEGIN }
step take { UPDATE stock SET amount = amount - 1 }
step sell { INSERT INTO sale SELECT amount FROM stock }
step sold { COMMIT }
session buyer
setup { BEGIN ISOLATION LEVEL REPEATABLE READ }
step look { TABLE stock }
step fill { UPDATE stock SET amount = 2 * amount RETURNING amount }
step done { COMMIT }
END
my %round = (fault => 'failover', late => 0, mode => 'keep_keys');

sub cases {
    my ($first) = @_;
    return ((map { PgHaContention::generate($first + $_) } 0 .. 15),
        map { PgHaIsolation::generate($first + $_, $spec) } 0 .. 3);
}

my $test = PgHaHistories->new(limit => 600);
safety(is(join('', $test->round(\%round, cases(1))), '', 'each history through a failover is possible'));
safety(is(join('', $test->round({ %round, fault => 'switchover', late => 1 }, cases(101))), '',
    'and each one through a switchover'));
ok($test->replays->{$_}, "some replays had the outcome $_") for qw(succeeded kept_keys key_conflict);

# No order of these transactions leaves 11 in stock.
my ($direct) = $test->run_directly(PgHaIsolation::generate(1, $spec));
$direct->note_failover;
ok(!$test->finding_of($direct), 'a direct execution is accepted');
$direct->{rows}{stock} = ['1|11'];
like($test->finding_of($direct), qr/^none of \d+ direct executions/, 'control: with other rows, it is not');
$test->stop;

SKIP: {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`, as scripts/test has it', 2) unless -x "$bindir/postgres";
    local $ENV{PG_HA_PLANTED_BUG} = 'key_order_ignored';
    my $control = PgHaHistories->new(limit => 600, bindir => $bindir);
    my ($report) = $control->round({ %round, shrinks => 1 }, cases(1));
    like($report, qr/^seed \d+, .*entry \d+/, 'control: without the check of their order, keys break an invariant');
    cmp_ok(scalar(() = $report =~ / -> /g), '<=', 14, 'the script is shrunk') or diag($report);
    $control->stop;
}
done_testing();
