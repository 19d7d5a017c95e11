# SPDX-License-Identifier: PostgreSQL
#
# Generated conversations that reuse plans get the same messages as from one PostgreSQL server, with and without a pool.
# "scripts/soak differential --plan-reuse" is the long run.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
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

# Each control draws the kinds of step that can show its bug, so that it ends soon.
my %kinds = (catalog => [qw(hidden_table hidden_function)], search_path => ['search_path'], settings => ['setting'],
    role => ['role'], row_security => ['row_security'], folding => ['query']);
%kinds = ((map { ("reuse_ignores_$_" => $kinds{$_}) } keys %kinds), reuse_takes_no_lock => ['locks']);
for my $bug (sort keys %kinds) {
    subtest "control: $bug" => sub {
        my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
        plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') if !-x "$bindir/postgres";
        local $ENV{PG_HA_PLANTED_BUG} = $bug;
        my $test = PgHaDifferential->new(limit => 900, bindir => $bindir, nodes => ['london']);
        my ($seed, $report) = 0;
        ($report) = $test->round(@keyed, seeds => [ ++$seed ], kinds => $kinds{$bug}, switchovers => 0)
            while !$report && $seed < 100;
        note($report =~ /^(seed.*\n)(?s:.*)^(.*\n.*\n.*)\n\z/m) if $report;
        ok($report, 'a generated conversation finds the bug');
        finish($test);
    };
}

done_testing();
