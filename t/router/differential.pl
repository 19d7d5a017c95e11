# SPDX-License-Identifier: PostgreSQL
#
# Generated conversations get the same messages through pg_ha_router as from one PostgreSQL server.
# "scripts/soak differential" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaDifferential;
use Test::More;

my $test = PgHaDifferential->new(limit => 900);
is(join('', $test->round(seeds => [ 1 .. 22 ], switchovers => 3)), '', 'no conversation differs');
cmp_ok($test->counts->{steps}, '>', 2000, 'most conversations have run to their end');
ok($test->router->metric($_), "the run has raised $_")
    for 'pg_ha_router_sessions_moved_total', 'pg_ha_router_split_transactions_total{standby="answered"}';

# The negative control changes a row of one conversation, and a setting of the other, on the router's side only.
my @reports = $test->round(seeds => [31], switchovers => 0, kinds => ['error'], tamper => sub {
    my ($admin, $write, $split) = @_;
    $admin->must('UPDATE ' . $write->{conversation}->name . '_b.item SET amount = 0');
    $split->{routed}->must('SET TimeZone = 3');
});
like($reports[0], qr/routed: +S TimeZone/, 'control: another message is found');
like($reports[1], qr/the final data\n +directly: D/, 'control: other data is found');

$test->stop;
done_testing();
