# SPDX-License-Identifier: PostgreSQL
#
# Generated applications that lead by a lock have one leader through each fault, and no switchover stalls them.
# "scripts/soak leaders" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaApplicationJudge;
use Test::More;

my $judge = PgHaApplicationJudge->new(limit => 600);
my %first_seed = (frozen_primary => 20, router_stop => 40, blocked_switchover => 60, killed_primary => 80,
    forced_switchover => 100);
for my $fault (sort keys %first_seed) {
    is(join('', $judge->round(fault => $fault, seeds => [ map { $first_seed{$fault} + $_ } 0 .. 11 ])), '',
        "no application has a finding: $fault");
}
ok($judge->counts->{$_}, "there were $_") for 'leaders kept', 'leaders replaced', 'refusals';
is($judge->counts->{'two_leaders directly'}, undef, 'no direct application has excused a finding');

# The first guard releases its lock unnoticed, the second disconnects, and the drain is longer than the judge allows.
sub tamper {
    my ($first, $second) = $judge->routed;
    my ($cluster, $primary) = @$judge{qw(cluster primary)};
    $judge->await('the guard pauses', sub { $first->guard->{step}{pause} });
    $first->guard->{wire}->must('ROLLBACK', 'SELECT pg_advisory_unlock_all()');
    $second->guard->disconnect;
    $judge->await('the rival leads', sub { $first->{rival_leads} });
    $cluster->sql($primary, $_) for q{ALTER SYSTEM SET pg_ha.drain_timeout = '5s'}, 'SELECT pg_reload_conf()';
    $cluster->poll($primary, 'SHOW pg_ha.drain_timeout', '5s', 'the drain is longer');
    $judge->{observer}->must('COMMIT', 'BEGIN');    # the drain waits for a new transaction
    return;
}
local $PgHaApplicationJudge::held_ticks_max = 3;
my $reports = join '', $judge->round(fault => 'forced_switchover', seeds => [ 15, 2, 10 ], tamper => \&tamper);
like($reports, qr/^$_ /m, "control: the judge finds $_") for qw(two_leaders unguarded_work lost_lock held);
$judge->stop;
done_testing();
