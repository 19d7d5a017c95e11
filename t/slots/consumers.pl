# SPDX-License-Identifier: PostgreSQL
#
# With default settings, real consumers get from a cluster what they get from one plain server. The rules are those of
# PgHaSlotJudge.pm, and "scripts/soak slots" is the long run.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSlotJudge;
use PgHaWire;
use Test::More;

plan skip_all => 'logical slots survive a failover from PostgreSQL 17 on' if PgHaCluster::major() < 17;
srand 1;
my $judge = PgHaSlotJudge->new(limit => 600);
my $site = $judge->site;
my ($subscription, $feed, $routed_feed) = map { $judge->consumer($_) } qw(subscription test_decoding routed_feed);
sub findings { return join "\n", map {s/, first: .*//r} $judge->take_findings; }

$judge->operate($feed, 'pause');
$judge->operate($routed_feed, 'drop');
$judge->inject(fault => 'switchover', seconds => 0.5, settles => 1);
is(findings(), '', 'a switchover keeps the slots, also a paused one, and repeats no change');
$judge->compare_vacuum;
is(findings(), '', 'a paused consumer keeps no dead row of an ordinary table');
$judge->operate($routed_feed, 'create');
$judge->inject(fault => 'restart_standby', settles => 1);
is(findings(), '', "a standby's restart invalidates no copy");
$judge->inject(fault => 'restart_primary', seconds => 0.5, settles => 1);
is(findings(), '', 'a clean restart of the primary keeps the slots');
$judge->inject(fault => 'kill_primary', seconds => 0.5);
$judge->finish;
is(findings(), '', 'after a crash, each consumer has the changes of the plain server');
is($judge->count('lost in a crash'), 0, '... and no slot is lost');
cmp_ok($judge->count('compared'), '>', 20, '... of which there are some');

# ---- the controls ----

$judge->operate($_, 'create') for grep { $_->is('absent') } $judge->consumers;
my $subscriber = $subscription->on('cluster');
$site->rows($site->server_of($_), 'app', q{INSERT INTO items VALUES (1, 9, 'lost'), (2, 9, 'twice')})
    for @PgHaSlotSite::sides;
$site->cluster->until_true(60, 'the rows arrive', sub { $subscriber->on_subscriber('TABLE journal') });
$subscriber->on_subscriber(q{DELETE FROM journal WHERE change ~ 'lost'},
    q{INSERT INTO items VALUES (2, 9, 'twice'), (3, 9, 'foreign')});
$judge->finish;
is(findings(), join("\n", map {"subscription: 1 $_"} qw(foreign missing repeated)), 'control: wrong rows are found');

# A pg_recvlogical that has confirmed nothing gets its transactions again.
for my $is_crash (0, 1) {
    $judge->operate($feed, 'pause');
    $feed->resume(3600);
    $judge->finish;
    $feed->on('cluster')->stop;
    $feed->on('cluster')->resume(1);
    my $before = $judge->count('repeated after a crash');
    $feed->allow_repetitions('crash') if $is_crash;
    $judge->finish;
    if ($is_crash) {
        is(findings(), '', 'after a crash, repetitions are no finding');
        cmp_ok($judge->count('repeated after a crash'), '>', $before, '... but are counted');
    } else {
        like(findings(), qr/\Atest_decoding: \d+ repeated\z/, 'control: repetitions without a crash are found');
    }
}

$judge->operate($routed_feed, 'drop');
$routed_feed->on('cluster')->create_slot;
$judge->start_workload;
$judge->compare(0);
is(findings(), 'the dropped slot routed_feed has returned', 'control: a slot that the plain server lacks is found');

my $reader = PgHaWire->new($site->cluster->node($site->primary)->{port}, database => 'app');
$reader->must('BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1');
$judge->compare_vacuum(1);
like(findings(), qr/\AVACUUM leaves \d+ dead rows, and on the plain server 0\z/, 'control: dead rows are found');
done_testing();
