# SPDX-License-Identifier: PostgreSQL
#
# From PostgreSQL 17 on, every logical slot survives a change of primary, with no setting but wal_level and no option
# at its consumer. No consumer gets a row that the next primary may lack, and a switchover repeats no change. Each
# subtest starts and ends with three running members and no logical slot.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCtl;
use PgHaSafety;
use PgHaShortForm qw(end_short_form);
use PgHaSlotScenes;
use Test::More;
use Time::HiRes qw(time);

plan skip_all => 'logical slots are copied from PostgreSQL 17 on' if !PgHaSlotScenes::copies_slots();
my @members = qw(london paris rome);
my $cluster = PgHaSlotScenes->new(nodes => [ @members, 'outside' ], limit => 600);
my $ctl = PgHaCtl->new($cluster);
my $ids = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM };
my $copiers = q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_ha_slots'};
$cluster->start_voters;
$cluster->start_outside('outside');
$cluster->sql($_, 'CREATE TABLE news (id int PRIMARY KEY)') for qw(london outside);
$cluster->sql('london', 'CREATE PUBLICATION news FOR TABLE news');
$cluster->sql('outside', $_) for q{ALTER SYSTEM SET wal_retrieve_retry_interval = '200ms'}, 'SELECT pg_reload_conf()';

sub subscribe {
    my ($primary) = @_;
    $cluster->sql($_, 'DELETE FROM news') for $primary, 'outside';
    $cluster->sql('outside', "CREATE SUBSCRIPTION reader CONNECTION '${\ $cluster->uri(@members)}' PUBLICATION news");
    return $cluster->poll('outside', 'SELECT srsubstate FROM pg_subscription_rel', 'r', 'the table is copied');
}

sub reaches_subscriber {
    my ($primary, $id, $what) = @_;
    $cluster->sql($primary, "INSERT INTO news VALUES ($id)");
    return $cluster->poll_rows('outside', "$ids news", $cluster->sql($primary, "$ids news"), $what);
}

sub next_primary {
    my ($old) = @_;
    return $cluster->wait_primary($cluster->standbys_of($old));
}

subtest 'a subscription through a clean restart' => sub {
    my $old = $cluster->settled_primary;
    subscribe($old);
    reaches_subscriber($old, 1, 'the subscription works');
    $cluster->wait_slots('reader', $cluster->standbys_of($old));
    $cluster->stop($old);
    my $new = next_primary($old);
    $cluster->start($old);
    is($cluster->logical_slots($new), 'reader', "$new has the slot");
    reaches_subscriber($new, 2, 'the subscriber has each row');
    is($cluster->sql('outside', 'SELECT subfailover FROM pg_subscription'), 'f', '... without the failover option');
    $cluster->wait_copies($new, 'reader');
    is($cluster->sql($old, q{SELECT synced FROM pg_replication_slots WHERE slot_name = 'reader'}), 't',
        "the former primary's slot is a copy");
    $ctl->comes_to_say(0, qr/\Ahealthy(?!.*slots)/s, 'the status is healthy', 'status', '-d', $ctl->conninfo($new));
    $cluster->sql('outside', 'DROP SUBSCRIPTION reader');
    $cluster->wait_slots('', @members);
};
end_short_form();

subtest 'no row that the standbys lack' => sub {
    my $old = $cluster->settled_primary;
    my ($away, $there) = $cluster->standbys_of($old);
    subscribe($old);
    $cluster->wait_copies($old, 'reader');
    $cluster->keep_standbys($old);
    $cluster->stop($away);
    my $begin = time;
    reaches_subscriber($old, 1, 'no subscriber waits for a member that is away');
    cmp_ok(time - $begin, '<', 5, '... or for a segment to fill');

    my $sender = $cluster->hold_stream($old, $there);
    my $waiting = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'};
    my $session = $cluster->session($old);
    $session->ask(join ';', map({"SELECT pg_create_logical_replication_slot('$_', 'test_decoding')"} qw(polled fresh)),
        'SET synchronous_commit = local', 'INSERT INTO news VALUES (2)');
    $session->begin(q{SELECT data FROM pg_logical_slot_get_changes('polled', NULL, NULL)});
    my $consumer = $cluster->start_consumer($old, 'fresh');
    $cluster->until_true(60, 'the three consumers wait, or one has the row',
        sub { $cluster->sql($old, $waiting) == 3 || $cluster->received('fresh', 'news') });
    safety(is($session->answer(0.1), undef, 'a consumer in SQL of a slot that is new gets no unconfirmed row'));
    safety(is_deeply([ $cluster->received('fresh', 'news') ], [], '... nor does pg_recvlogical'));
    safety(is($cluster->sql('outside', "$ids news"), 1, '... nor the subscriber'));
    kill 'CONT', $sender;
    like($session->answer, qr/INSERT: id\[integer\]:2$/m, 'once a standby has the row, they get it');
    $cluster->wait_received('fresh', 'news', 2);
    $session->end;
    kill 'TERM', $consumer;
    $cluster->wait_slots('fresh polled reader', $there);
    $cluster->drop_slots($old, qw(polled fresh));
    $cluster->wait_slots('reader', $there);
    $cluster->until_true(60, "$there knows that they were dropped",
        sub { PgHaCluster::read_file($cluster->state_directory($there) . '/slots') eq "reader\n" });

    $cluster->hold_stream($old, $there);
    $cluster->sql($old, 'SET synchronous_commit = local; INSERT INTO news VALUES (3)');
    $cluster->poll($old, $waiting, 1, 'the subscriber waits for a row that only the primary has');
    $cluster->kill_everything($old);
    $cluster->start($away);
    my $new = next_primary($old);
    reaches_subscriber($new, 4, 'after a failover, the subscriber has the rows of the cluster');
    is($cluster->sql('outside', "$ids news"), '1 2 4', '... and not the row that was taken back');
    $cluster->start($old);
    $cluster->settled_primary;
    $cluster->wait_copies($new, 'reader');
    $cluster->sql('outside', 'DROP SUBSCRIPTION reader');
    $cluster->wait_slots('', @members);
};

subtest 'a switchover repeats no change' => sub {
    my $old = $cluster->settled_primary;
    $cluster->create_slots($old, qw(again dropped polled streamed));
    $cluster->wait_copies($old, 'again dropped polled streamed');
    my @seldom = qw(--status-interval 1000 --fsync-interval 1000);    # so it confirms only on request
    my $consumer = $cluster->start_consumer($old, 'streamed', @seldom);
    $cluster->ledger->start(@members);
    $cluster->ledger->wait(100, "on $old");
    $cluster->until_true(60, 'pg_recvlogical reads', sub { $cluster->received('streamed', 'ledger') });

    $cluster->sql($old, 'INSERT INTO news VALUES (10)');
    $cluster->drop_slots($old, qw(again dropped));
    $cluster->create_slots($old, 'again');
    $cluster->sql($old, 'INSERT INTO news VALUES (11)');
    my @polled = $cluster->consume($old, 'polled', 'ledger');
    $cluster->switch_over($old);
    my $new = next_primary($old);
    is($cluster->logical_slots($new), 'again polled streamed', 'a slot that was just dropped stays dropped');
    $cluster->wait_ended($consumer);
    $consumer = $cluster->start_consumer($new, 'streamed', @seldom);
    $cluster->ledger->wait(100, "on $new");
    $cluster->ledger->stop;
    $cluster->sql($new, 'INSERT INTO news VALUES (12)');
    $cluster->wait_received('streamed', 'news', 12);
    push @polled, $cluster->consume($new, 'polled', 'ledger');
    my $rows = $cluster->sql($new, "$ids ledger");
    safety(is(join(' ', sort { $a <=> $b } @polled), $rows, 'a consumer in SQL gets each row once'));
    safety(is_deeply([ $cluster->received('streamed', 'ledger') ], \@polled, 'so does pg_recvlogical, in that order'));
    safety(is_deeply([ $cluster->consume($new, 'again', 'news') ], [ 11, 12 ],
        'a slot that was just created again continues from its new position'));
    $cluster->wait_health($new, 'slots_lost', '0|', 'the dropped slot does not count as lost');
    kill 'TERM', $consumer;
    $cluster->drop_slots($new, qw(again polled streamed));
    $cluster->wait_slots('', @members);
};

# Decoding from the slot's restart_lsn needs the slot's snapshot, because a transaction was open there. It also needs
# catalog rows that VACUUM FULL has moved. A session on a standby has taken those rows for removable before the copy
# existed, and must not prune them after the promotion.
subtest 'a slot without a consumer on a busy primary' => sub {
    my $old = $cluster->settled_primary;
    my @full = map { $cluster->fill_slots($_) } $cluster->standbys_of($old);
    $cluster->sql($old, 'CREATE TABLE shapes (id int)');
    $cluster->create_slots($old, 'idle');
    $cluster->ledger->start(@members);
    my ($first, $second) = map { $cluster->session($old) } 1 .. 2;
    my $begun = $first->ask('BEGIN; INSERT INTO shapes VALUES (1); SELECT pg_current_wal_insert_lsn()');
    $cluster->sql($old, 'SELECT pg_log_standby_snapshot()');
    $second->ask('BEGIN; INSERT INTO shapes VALUES (2)');
    $first->ask('COMMIT');
    $cluster->until_true(60, 'the slot restarts within the first transaction', sub {
        $cluster->sql($old, 'SELECT pg_log_standby_snapshot(); INSERT INTO news SELECT max(id) + 1 FROM news'
            . ' HAVING count(*) > 0');
        $cluster->consume($old, 'idle', 'shapes');
        return $cluster->sql($old, "SELECT restart_lsn >= '$begun' FROM pg_replication_slots WHERE slot_name = 'idle'")
            eq 't';
    });
    $second->ask(q{ALTER TABLE shapes ADD color text; INSERT INTO shapes VALUES (3, 'red'); COMMIT});
    $cluster->sql($old, $_) for 'VACUUM FULL pg_class', 'VACUUM FULL pg_attribute', 'ALTER TABLE shapes DROP color',
        'INSERT INTO shapes VALUES (4)';
    $first->ask('BEGIN; INSERT INTO shapes VALUES (-1)');
    $cluster->wait_replayed($old, $cluster->standbys_of($old));
    my %reader = map { $_ => $cluster->session($_) } $cluster->standbys_of($old);
    $_->ask(q{SELECT relname FROM pg_class WHERE oid IN ('pg_class'::regclass, 'shapes'::regclass)}) for values %reader;
    $_->end for @full;
    $cluster->wait_copies($old, 'idle');
    my $shapes = sub {
        my $changes = $cluster->sql($_[0], q{SELECT data FROM pg_logical_slot_peek_changes('idle', NULL, NULL)});
        return [ $changes =~ /^table public[.]shapes: INSERT: id\[integer\]:(.*)/mg ];
    };
    my @expected = (2, q{3 color[text]:'red'}, 4);
    is_deeply($shapes->($old), \@expected, "control: $old decodes each change with the columns of its time");

    $cluster->kill_everything($old);
    $_->end for $first, $second;
    my $new = next_primary($old);
    $cluster->ledger->stop;
    is($reader{$new}->ask('SELECT count(*) > 0 FROM pg_class UNION SELECT count(*) > 0 FROM pg_attribute'), 't',
        'a session that is older than the copy reads the catalogs');
    $_->end for values %reader;
    $cluster->sql($new, 'INSERT INTO shapes VALUES (5)');
    safety(is_deeply($shapes->($new), [ @expected, 5 ], "so does $new"));
    $cluster->start($old);
    $cluster->settled_primary;
    $cluster->wait_copies($new, 'idle');
    $cluster->drop_slots($new, 'idle');
    $cluster->wait_slots('', @members);
};

# The third member's worker waits for an answer of the frozen primary, which must not delay it or the promotion.
subtest 'a successor with an older copy than the third member' => sub {
    my $old = $cluster->settled_primary;
    my ($target, $third) = $cluster->standbys_of($old);
    my $position = q{SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'feed'};
    $cluster->reload_with($target, 'pg_ha.failover_priority' => 101);
    $cluster->create_slots($old, 'feed');
    $cluster->wait_copies($old, 'feed');
    $cluster->poll($third, "SELECT priority FROM ha_members WHERE name = '$target'", 101, "$target is preferred");
    my $worker = $cluster->hold_copies($target);
    $cluster->sql($old, 'INSERT INTO news VALUES (-1)');
    is_deeply([ $cluster->consume($old, 'feed', 'news') ], [-1], 'the consumer reads');
    $cluster->poll($third, $position, $cluster->sql($old, $position), "the copy of $third follows");
    $cluster->wait_replayed($old, $target);
    $cluster->freeze($old);
    kill 'CONT', $worker;
    is(next_primary($old), $target, 'a frozen primary is replaced');
    $cluster->create_slots($target, 'later');
    $cluster->wait_slots('feed later', $third);
    $cluster->poll($third, $position, $cluster->sql($target, $position), "the copy of $third is that of $target");
    $cluster->thaw($old);
    $cluster->sql($target, 'INSERT INTO news VALUES (-2)');
    safety(is_deeply([ $cluster->consume($target, 'feed', 'news') ], [ -1, -2 ], 'a change is repeated, not lost'));
    $cluster->reload_with($target);
    $cluster->settled_primary;
    $cluster->drop_slots($target, qw(feed later));
    $cluster->wait_slots('', @members);
};

subtest 'a smart stop in maintenance mode' => sub {
    my $primary = $cluster->settled_primary;
    $cluster->create_slots($primary, 'feed');
    $cluster->wait_copies($primary, 'feed');
    $cluster->poll($primary, $copiers, 2, 'both standbys are connected for the slot');
    $cluster->sql($primary, 'SELECT ha_pause()');
    $cluster->stop($primary, 'smart');
    $cluster->start($primary);
    is($cluster->wait_primary(@members), $primary, 'their sessions do not prevent the stop');
    $cluster->sql($primary, 'SELECT ha_resume()');
    $cluster->wait_copies($primary, 'feed');
    $cluster->drop_slots($primary, 'feed');
    $cluster->wait_slots('', @members);
};

subtest 'a database with a slot is dropped' => sub {
    my $primary = $cluster->settled_primary;
    $cluster->poll($primary, $copiers, 0, 'without logical slots, no standby connects for them');
    $cluster->sql($primary, 'CREATE DATABASE shop');
    $cluster->must_run("$cluster->{bindir}/pg_recvlogical", '-d', $cluster->uri($primary) =~ s{/postgres[?]}{/shop?}r,
        qw(--slot orders --create-slot));
    $cluster->wait_copies($primary, 'orders');
    $cluster->poll($primary, $copiers, 2, 'with a slot, each has one connection');
    $cluster->sql($primary, 'DROP DATABASE shop');
    $cluster->wait_replayed($primary, $cluster->standbys_of($primary));
    $cluster->wait_slots('', @members);
    $cluster->poll($primary, $copiers, 0, '... which ends with the last slot');
    $cluster->wait_health($primary, 'slots_lost', '0|', 'no slot counts as lost');
};

subtest "no free slot for pg_ha's own" => sub {
    $cluster->stop('outside');
    $cluster->write_node_settings('outside', shared_preload_libraries => q{''}, max_replication_slots => 1);
    $cluster->start('outside');
    $cluster->sql('outside', q{SELECT pg_create_physical_replication_slot('other')});
    $cluster->stop('outside');
    $cluster->write_node_settings('outside', 'pg_ha.peers' => q{''}, max_replication_slots => 1);
    $cluster->start('outside');
    $cluster->wait_log('outside', qr/subscribers have to wait: all replication slots are in use.*HINT:  Raise max_rep/s,
        'the log says what is missing');
    my $worker = $cluster->process('outside', 'pg_ha subscribers');
    $cluster->drop_slots('outside', 'other');
    $cluster->poll('outside', q{SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'pg_ha_confirmed'},
        $worker, 'the same process takes the first that is free');
};

subtest 'the status says that consumers wait for that slot' => sub {
    my $reason = 'SELECT reason FROM ha_members WHERE is_self';
    $cluster->stop('outside');
    $cluster->write_node_settings('outside', shared_preload_libraries => q{''}, max_replication_slots => 1);
    $cluster->start('outside');
    $cluster->drop_slots('outside', 'pg_ha_confirmed');
    $cluster->create_slots('outside', 'feed');
    $cluster->stop('outside');
    $cluster->write_node_settings('outside', 'pg_ha.peers' => q{''}, max_replication_slots => 1);
    $cluster->start('outside');
    $cluster->sql('outside', $_) for 'CREATE EXTENSION IF NOT EXISTS pg_ha', 'SELECT ha_bootstrap()';
    $cluster->poll('outside', $reason, qr/consumers of logical slots wait: max_replication_slots/, 'and why');
    $cluster->drop_slots('outside', 'feed');
    $cluster->poll('outside', "SELECT coalesce(($reason) !~ 'consumers', true)", 't', 'that ends with the cause');
};
done_testing();
