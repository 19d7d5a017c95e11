# SPDX-License-Identifier: PostgreSQL
#
# Generated conversations that reuse plans get the same messages as from one PostgreSQL server, with and without a pool.
# "scripts/soak differential --plan-reuse" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaKeyedConversation;
use PgHaPooledDifferential;
use Test::More;

my @keyed = (generator => 'PgHaKeyedConversation');

sub finish {
    my ($test) = @_;
    $test->stop;
    return $test->{cluster}->end;
}

for my $pool_size (0, 2) {
    my $test = $pool_size ? PgHaPooledDifferential->new($pool_size, limit => 900) : PgHaDifferential->new(limit => 900);
    is(join('', $test->round(@keyed, seeds => [ map { 100 * $pool_size + $_ } 1 .. 10 ], switchovers => 1)), '',
        'no conversation differs ' . ($pool_size ? 'in a pool' : 'in session mode'));
    cmp_ok($test->router->metric('pg_ha_router_plans_reused_total'), '>', 100, 'although plans are reused');
    finish($test);
}

# Each control draws the kinds of step that can show its bug, and begins at a seed that finds it soon.
my %controls = (reuse_ignores_catalog => [ 7, qw(hidden_table hidden_function) ], reuse_ignores_role => [ 32, 'role' ],
    reuse_ignores_search_path => [ 2, 'search_path' ], reuse_ignores_settings => [ 32, 'setting' ],
    reuse_ignores_row_security => [ 17, 'row_security' ], reuse_ignores_folding => [ 9, 'query' ],
    reuse_takes_no_lock => [ 1, 'locks' ]);
for my $bug (sort keys %controls) {
    subtest "control: $bug" => sub {
        my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
        plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') if !-x "$bindir/postgres";
        local $ENV{PG_HA_PLANTED_BUG} = $bug;
        my $test = PgHaDifferential->new(limit => 900, bindir => $bindir, nodes => ['london']);
        my ($first, @kinds) = @{ $controls{$bug} };
        my ($seed, $report) = $first;
        ($report) = $test->round(@keyed, seeds => [ $seed++ ], kinds => \@kinds, switchovers => 0)
            while !$report && $seed < $first + 200;
        note($report =~ /^(seed.*\n)(?s:.*)^(.*\n.*\n.*)\n\z/m) if $report;
        ok($report, 'a generated conversation finds the bug');
        finish($test);
    };
}

done_testing();
