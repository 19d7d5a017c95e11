# SPDX-License-Identifier: PostgreSQL
#
# What operators order.  ha_switchover() hands over without losing a row or rewinding anybody, and refuses what cannot succeed.
# Under ha_pause() nobody is elected but the last primary, or who is told to by ha_failover().  ha_remove_member() forgets who is gone, and only that.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new(limit => 400, segment_mb => 16, settings => "autovacuum = off\n");    # segments as users have them
$cluster->start_all;

sub refused {
    my ($name, $query, $expected, $what) = @_;
    my ($status, undef, $err) = $cluster->try_sql($name, $query);
    ok($status != 0 && $err =~ $expected, $what) or diag($err);
    like($err, qr/HINT:/, "$what: with a hint");
}
sub session { return PgHaSession->new($cluster, 'port=' . $cluster->node($_[0])->{port} . ' user=postgres'); }

sub nobody_takes_over {
    my (@names) = @_;
    my ($until, $elected) = (time + 5, 0);
    $cluster->until_true(20, 'five seconds pass', sub {
        $elected = grep { ($cluster->try_sql($_, 'SELECT pg_is_in_recovery()'))[1] =~ /f/ } @names;
        return $elected || time > $until;
    });
    is($elected, 0, 'for five seconds nobody takes over');
}

# -- refused, and nothing has changed
refused('paris', 'SELECT ha_switchover()', qr/not the primary.*Call it on "london"/s, 'not on a standby');
refused('london', "SELECT ha_switchover('berlin')", qr/no member of the cluster is called "berlin"/, 'not to a stranger');
refused('london', "SELECT ha_switchover('london')", qr/HA008.*london is the primary already/s, 'not to itself');
refused('london', "SELECT ha_remove_member('rome')", qr/HA008.*stop it first/s, 'a member that runs is not removed');
is($cluster->find_primary, 'london', 'london is still the primary');

# -- switchover by name
$cluster->ledger->start;
$cluster->ledger->wait(50, 'before the switchover');
my $pid = $cluster->postmaster('london');
like($cluster->sql('london', "SELECT ha_switchover('paris')"), qr/handed over in term 1/, 'the answer arrives');
is($cluster->wait_primary('paris'), 'paris', 'paris is the primary');
$cluster->ledger->wait(50, 'on paris');
ok(!$cluster->bring_back('london', 'paris'), 'london is a standby again, without a rewind');
is($cluster->postmaster('london'), $pid, 'under the same postmaster');
is($cluster->sql('london', 'SELECT cause_code FROM ha_failovers'), 'switchover', 'london records its own switchover as one');
$cluster->wait_ready('paris');
$cluster->ledger->verify('paris');
end_short_form();

# -- switchover to the best, when flushed WAL ends within a record, as the WAL writer leaves it while nobody commits: no standby can replay that far
my @flushers = map { $cluster->process('paris', $_) } 'checkpointer', 'background writer', 'walwriter';
kill 'STOP', @flushers[ 0, 1 ];    # they will not end the record
my $open = session('paris');
$open->ask('BEGIN');
$cluster->until_true(60, 'the flushed WAL of paris ends within a record', sub {
    my $end = $cluster->sql('paris', q{SELECT pg_current_wal_flush_lsn() = pg_current_wal_insert_lsn(), (pg_current_wal_flush_lsn() - '0/0') % 8192 = 0});
    # Again if the commit of a background process has flushed it all.
    $open->ask(q{SELECT length(pg_logical_emit_message(false, 'long', repeat('x', 20000))::text)}) if $end =~ /^t/;
    return $end eq 'f|t';
});
kill 'STOP', $flushers[2];
like($cluster->sql('paris', 'SELECT ha_switchover()'), qr/handed over/, 'that stands in nobody\'s way');
kill 'CONT', @flushers;
$open->leave;
$cluster->ledger->start;
my $best = $cluster->wait_primary('london', 'rome');
$cluster->ledger->wait(50, "on $best");
$cluster->bring_back('paris', $best);
$cluster->wait_ready($best);

# -- a successor that does not receive WAL: given up or refused, and the primary goes on
my ($target, $third) = grep { $_ ne $best } $cluster->names;
my @receiver = split /\n/, $cluster->sql($target, 'SELECT pid FROM pg_stat_wal_receiver');
kill 'STOP', @receiver;
my ($status, undef, $err) = $cluster->try_sql($best, "SELECT ha_switchover('$target')");
kill 'CONT', @receiver;
ok($status != 0 && $err =~ /HA008/, 'no switchover to who receives nothing') or diag($err);
is($cluster->find_primary, $best, "$best goes on");
$cluster->ledger->wait(50, 'as before');
$cluster->wait_ready($best);

# -- pause: the death of the primary leads to no failover; it comes back as the primary
is($cluster->sql($best, 'SELECT ha_pause()'), 'elections are paused', 'paused');
is($cluster->sql($best, 'SELECT ha_pause()'), 'elections are paused', 'twice is as well');
$cluster->poll($best, 'SELECT paused FROM ha_cluster', 't', 'the view shows it');
$cluster->poll($target, 'SELECT paused FROM ha_cluster', 't', 'on a standby too');
$cluster->poll($best, 'SELECT failover_reason FROM ha_cluster', qr/paused/, 'and says so where it matters');
$cluster->kill_everything($best);
nobody_takes_over($target, $third);
$cluster->start($best);
is($cluster->wait_primary, $best, 'the old primary leads again');
$cluster->ledger->wait(50, 'on it');

# -- pause, and the primary stays away: a standby that is told to takes over without any loss
$cluster->poll($best, q{SELECT array_length(string_to_array(sync_set, ','), 1) FROM ha_cluster}, '3', 'all three hold every commit', 60);
$cluster->kill_everything($best);
$cluster->poll($target, q{SELECT failover_reason LIKE 'elections are paused and there is no primary%' FROM ha_cluster}, 't', 'the standby says what to do', 30);
$cluster->until_true(60, 'a standby leads by order, the one with the most WAL', sub {
    my @order = ($target, $third);
    for my $name (@order) {
        my ($failed, $answer, $why) = $cluster->try_sql($name, 'SELECT ha_failover()', 70);
        diag($why) if $failed && $why !~ /HA007.*(call it there|less than one lease ago)/s;
        ($target, $third) = ($name, grep { $_ ne $name } @order) if !$failed;
        return 1 if !$failed && $answer =~ /$name is the primary/;
    }
    return 0;
});
$cluster->ledger->wait(50, "on $target");
is($cluster->sql($target, 'SELECT ha_resume()'), 'elections go on', 'the pause ends');
$cluster->poll($target, 'SELECT paused FROM ha_cluster', 'f', 'and the view shows it');

# -- removal of who is gone; it comes back as a new member
$cluster->poll($target, "SELECT liveness FROM ha_members WHERE name = '$best'", 'unreachable', "$best is away", 30);
is($cluster->sql($target, "SELECT ha_remove_member('$best')"), "$best is no member any more", 'removed');
$cluster->poll($target, 'SELECT count(*) FROM ha_members', '2', 'two are left');
$cluster->start($best);
$cluster->bring_back($best, $target);
$cluster->wait_ready($target);
$cluster->poll($target, "SELECT count(*) FROM ha_members WHERE name = '$best' AND voter", '1', 'it votes again');
$cluster->ledger->verify($target);
is_deeply([ $cluster->primaries ], [$target], 'there is exactly one primary');

# -- an administrator's hand on the two workers: the primary stays the primary, in its term, and no session is disturbed
$cluster->sql($target, q{SELECT ha_set('lease_duration', '10s')});
my ($term, $log) = ($cluster->sql($target, 'SELECT term FROM ha_cluster'), $cluster->log_size($target));
my $manager = $cluster->process($target, 'pg_ha manager');
$cluster->sql($target, $_) for "SELECT pg_cancel_backend($manager)", 'CREATE DATABASE wait_for_all STRATEGY file_copy', 'DROP DATABASE wait_for_all';
pass('DROP DATABASE, for which every process must answer, does not hang');
is($cluster->process($target, 'pg_ha manager'), $manager, 'a cancel does not end the manager worker');
for my $which (qw(manager node)) {
    my $worker = $cluster->process($target, "pg_ha $which");
    kill 'TERM', $worker;
    $cluster->until_true(10, "the $which worker is started again", sub { ($cluster->program($target, qr{^postgres: pg_ha $which}) // $worker) != $worker });
    $cluster->poll($target, "SELECT ha_is_primary() AND term = $term FROM ha_cluster", 't',
        "a terminated $which worker is started again, and its node is the primary as before");
}
unlike($cluster->log_text($target, $log), qr/terminating any other active/, 'no other process was disturbed');

# -- pause, and ha_failover() on a standby that cannot be elected: the other one has received more WAL after it was last heard.  The order ends
# with the answer, and nobody is elected later.  A worker that stands still for half a lease still counts as heard.
my ($behind, $ahead) = ($best, $third);
$cluster->wait_ready($target);
$cluster->sql($target, 'SELECT ha_pause()');
$cluster->poll($_, 'SELECT paused FROM ha_cluster', 't', "$_ knows of the pause") for $behind, $ahead;
my ($order, $writer) = map { session($_) } $behind, $target;
$_->ask('SELECT 1') for $order, $writer;
my $ended = "SELECT count(*) FROM ha_events WHERE reason LIKE '%an operator requested has ended: $ahead has more WAL%'";
my $ended_before = $cluster->sql($behind, $ended);

# The primary says nothing any more, but writes on.
kill 'STOP', map { $cluster->process($target, $_) } 'walwriter', 'checkpointer', 'background writer', 'pg_ha node';
$cluster->poll($behind, q{SELECT failover_reason LIKE 'elections are paused and there is no primary%' FROM ha_cluster}, 't', "$behind misses a primary", 60);
$cluster->poll($behind, "SELECT count(DISTINCT (timeline, lsn)) FROM ha_members WHERE name IN ('$behind', '$ahead')", '1', 'both standbys have the same WAL');
$cluster->hold_stream($target, $behind);
my $halted = $cluster->process($ahead, 'pg_ha node');
kill 'STOP', $halted;
$order->begin('SELECT ha_failover()');
$cluster->poll($behind, "SELECT reason FROM ha_members WHERE name = '$behind'", qr/^is a candidate at an operator's request, and is not elected yet/,
    "$behind asks for votes, and asks again");
$writer->begin('SELECT pg_switch_wal()');
$cluster->until_true(30, "$ahead has more WAL than $behind", sub {
    my ($less, $more) = map { $cluster->sql($_, q{SELECT pg_last_wal_receive_lsn() - '0/0'}) } $behind, $ahead;
    return $more > $less;
});
$cluster->kill_everything($target);
kill 'CONT', $halted;
my $answer = $order->answer(40) // 'nothing';
like($answer, qr/HA007: cannot elect this server: $ahead has more WAL/, 'the order ends, and the answer says why');
my $port = $cluster->node($ahead)->{port};
like($answer, qr/HINT:  Call it on "$ahead": host 127.0.0.1, port $port/, 'and where to call it');
$cluster->poll($behind, $ended, $ended_before + 1, 'ha_events has it, too');
nobody_takes_over($behind, $ahead);
like($cluster->sql($ahead, 'SELECT ha_failover()', 70), qr/$ahead is the primary/, "called on $ahead it succeeds");
$cluster->poll($behind, 'SELECT ha_primary() IS NOT NULL', 't', "$behind follows");
is_deeply([ $cluster->primaries ], [$ahead], 'there is exactly one primary');
$_->leave for $order, $writer;
done_testing();
