# SPDX-License-Identifier: PostgreSQL
#
# The primary stands still, as a paused machine does, and goes on after another server has taken over.  Its first
# instruction may be an acknowledgement under way: it must give none.  Its lease sees to that, as the control shows.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaLedger;
use PgHaNegative;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use Test::More;
use Time::HiRes qw(time sleep);

my $lease = 1;
my $settings = "pg_ha.lease_duration = '${lease}s'\npg_ha.fence_wait = '300ms'\n";
my $cluster = PgHaCluster->new(limit => 600, settings => $settings);
$cluster->start_all;
my $ledger = $cluster->ledger;

sub others {
    my ($cluster, $name) = @_;
    return grep { $_ ne $name } $cluster->names;
}

# -- the whole primary is frozen past its lease
my $old = 'london';
$ledger->start;
$ledger->wait(100, 'before the freeze');
$cluster->freeze($old);
my $new = $cluster->wait_primary(others($cluster, $old));
my $told = $ledger->acknowledged($old);
$ledger->wait(100, 'while the old primary is frozen');
$cluster->thaw($old);
# What the thawed node says while it finds out.  Writing to it directly, past every router.
my $end = time + 3;
my ($tries, $acknowledged) = (0, 0);
while (time < $end) {
    my ($status) = $cluster->try_sql($old, 'INSERT INTO ledger VALUES (-' . ++$tries . ', 0)', 10);
    ++$acknowledged if $status == 0;
    sleep 0.01;
}
safety(is($acknowledged, 0, "the thawed node acknowledged none of $tries direct writes"));
safety(is($ledger->acknowledged($old), $told, 'nor did the writing client get one from it'));
$ledger->wait(50, 'after the thaw');
is_deeply([ $cluster->primaries ], [$new], 'there is exactly one primary');
$cluster->wait_standby_of($old, $new);
$cluster->poll($old, 'SELECT pg_is_in_recovery(), count(*) > 0 FROM ledger', 't|t', 'the old primary restarts in place as a standby and can be read');
isnt($cluster->sql($old, 'SELECT reason FROM ha_cluster'), '', 'it says why it is what it is');
$ledger->verify($new);
end_short_form();

# -- only its node worker is frozen; its backends go on, and nobody renews their lease
sub worker_frozen {
    my ($cluster, $ledger, $old) = @_;
    my $worker = $cluster->process($old, 'pg_ha node');
    kill 'STOP', $worker or die "cannot stop the node worker: $!";
    my $new = $cluster->wait_primary(others($cluster, $old));
    $ledger->wait(100, "from $new, while the node worker of $old is frozen", $new);
    return ($new, $worker);
}
$old = $cluster->wait_whole;
$ledger->start;
$ledger->wait(100, 'before the worker is frozen');
($new, my $worker) = worker_frozen($cluster, $ledger, $old);
$told = $ledger->acknowledged($old);
my ($status, undef, $error) = $cluster->try_sql($old, 'INSERT INTO ledger VALUES (-1, 0)');
ok($status != 0 && $error =~ /25006/, 'a backend of the old primary refuses a commit') or diag($error);
is($cluster->sql($old, 'SELECT ha_is_primary()'), 'f', 'which is not the primary any more');
kill 'CONT', $worker;
$cluster->wait_home($old);
safety(is($ledger->acknowledged($old), $told, 'it acknowledged nothing since'));
$ledger->verify($new);

# -- the whole primary is frozen at any moment, for about as long as its lease
# `scripts/bench failover --fault sweep` does it 200 times, and with sweep_async in asynchronous mode.
$cluster->wait_whole;
my $busy = PgHaLedger->new($cluster, sessions => 3, pause_us => 2000);    # some commits are always under way
$busy->start;
my $failovers = 0;
for my $round (1 .. 10) {
    $old = $cluster->wait_primary;
    $busy->wait(100, "round $round");
    sleep 0.1 * rand;
    $cluster->freeze($old);
    sleep $lease * (0.8 + 0.5 * rand);
    $cluster->thaw($old);
    $new = $cluster->wait_primary;
    next if $new eq $old;
    ++$failovers;
    # After a second of somebody else's work on this machine they elect again.
    $cluster->until_true(120, "$old streams, or leads again", sub {
        my $primary = $cluster->find_primary;
        return defined $primary && ($primary eq $old || $cluster->streams($old, $primary));
    });
}
$busy->verify($cluster->wait_whole);
note("$failovers failovers");

# -- in asynchronous mode only the lease keeps an old primary from acknowledging
$old = $cluster->wait_whole;
$cluster->sql($old, q{SELECT ha_set('synchronous', 'off')});
$cluster->poll($old, 'SHOW synchronous_standby_names', '', 'no commit waits for a standby any more');
my $asynchronous = PgHaLedger->new($cluster);    # some of its rows may be lost, which this mode allows
$asynchronous->start;
$asynchronous->wait(100, 'before the worker is frozen, in asynchronous mode');
($new) = worker_frozen($cluster, $asynchronous, $old);
safety(is(($asynchronous->count($new))[1]{double_acks}, 0, 'no two nodes acknowledged at a time, in asynchronous mode'));
$cluster->end;

negative_control(
    without => 'lease_not_checked',
    finds => 'double_acks',
    settings => "pg_ha.synchronous = off\n$settings",
    scenario => sub { return (worker_frozen(@_, 'london'))[0]; },
);
done_testing();
