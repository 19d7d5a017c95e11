# SPDX-License-Identifier: PostgreSQL
#
# Clients that share one backend get the answers and settings of direct connections, in generated scripts.
# "scripts/soak session-state" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaStateJudge;
use Test::More;

my $judge = PgHaStateJudge->new(limit => 900);
is(join('', map { $judge->judge($_) } 1 .. 20), '', 'no script differs');
cmp_ok($judge->counts->{$_}, '>', 0, "the scripts have $_")
    for 'role changes', 'switchovers', 'large statements', 'second phases';
cmp_ok($judge->counts->{transactions} - $judge->counts->{'with an error'}, '>', 150, 'and transactions that succeed');
$judge->stop;

# Each control begins at a seed that finds its bug soon.
my %first_seeds = (settings_sampled_before_commit => 1023, plans_ignore_temporary_objects => 685_619_068);
for my $bug (sort keys %first_seeds) {
    subtest "control: $bug" => sub {
        my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
        plan(skip_all => 'needs the module of `make planted-module`, as scripts/test has it') if !-x "$bindir/postgres";
        local $ENV{PG_HA_PLANTED_BUG} = $bug;
        $judge = PgHaStateJudge->new(limit => 900, bindir => $bindir, nodes => ['london']);
        my ($seed, $report) = $first_seeds{$bug};
        $report = $judge->judge($seed++) while !$report && $seed < $first_seeds{$bug} + 300;
        note($report);
        like($report, qr/differs/, 'a generated script finds the bug');
        like($report, qr/^ +$_: /m, "in which client $_ takes part") for 0, 1;
        cmp_ok($report =~ tr/\n//, '<', 20, 'and is shrunk to a few lines');
        $judge->stop;
    };
}

done_testing();
