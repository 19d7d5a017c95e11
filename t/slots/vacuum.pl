# SPDX-License-Identifier: PostgreSQL
#
# A logical slot holds back what it does on a single server: the catalogs, and no other table. So do its copies, also
# while their standby is away, until the retention ends. A standby that cannot be promoted holds back nothing.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaSlotScenes;
use Test::More;

plan skip_all => 'standbys have logical slots from PostgreSQL 16 on' if PgHaCluster::major() < 16;

# A cluster that was set up for slots on release 1.6 has sync_replication_slots = on, which must do no harm.
my $copies = PgHaSlotScenes::copies_slots();
my $cluster = PgHaSlotScenes->new(nodes => [qw(london paris rome oslo)], settings => "autovacuum = off\n"
    . "wal_receiver_status_interval = 1\n" . ($copies ? 'sync_replication_slots = on' : ''));
$cluster->start_voters;
$cluster->sql('london', 'CREATE TABLE plain (id int)');
my %replica = ('pg_ha.voter' => 'off');
$cluster->clone('oslo', 'london');
$cluster->write_node_settings('oslo', %replica);
$cluster->start('oslo');
$cluster->wait_standby_of('oslo', 'london');

sub wait_feedback {
    my ($name) = @_;
    my $now = $cluster->sql('london', 'SELECT now()');
    return $cluster->poll('london', "SELECT reply_time > '$now'::timestamptz + '1.1 s' FROM pg_stat_replication"
        . " WHERE application_name = '$name'", 't', "$name has sent its feedback, if it has any");
}

sub dead_rows_after_vacuum {
    my ($table) = @_;
    my $session = $cluster->session('london');
    my $output = $session->ask("VACUUM (VERBOSE, PROCESS_TOAST off, TRUNCATE off) $table");
    $session->end;
    return $output =~ /(\d+) are dead but not yet removable/ ? $1 : die "VACUUM printed: $output\n";
}

sub make_dead_rows {
    $cluster->sql('london', $_) for 'INSERT INTO plain SELECT generate_series(1, 5000)', 'DELETE FROM plain',
        'CREATE TABLE passing ()', 'DROP TABLE passing';
    return;
}

# Feedback and heartbeats take a moment to report that a hold has ended.
sub is_vacuumed {
    my ($table, $what) = @_;
    $cluster->until_true(30, $what, sub { dead_rows_after_vacuum($table) == 0 });
    return pass($what);
}

# The consumer reads until its slot needs no older catalog rows.
sub read_on {
    my ($name, $slot) = @_;
    my $xid = $cluster->sql('london', 'SELECT txid_current()');
    return $cluster->until_true(60, "$slot has advanced", sub {
        $cluster->sql('london', 'SELECT pg_log_standby_snapshot(), txid_current()');
        $cluster->sql($name, "SELECT count(*) FROM pg_logical_slot_get_changes('$slot', NULL, NULL)");
        return $cluster->sql($name, "SELECT catalog_xmin::text::bigint > $xid FROM pg_replication_slots"
            . " WHERE slot_name = '$slot'") eq 't';
    });
}

sub wait_held_for {
    my ($member, $expected, $what) = @_;
    return $cluster->poll('london', 'SELECT count(catalog_xmin) FROM ha_slots JOIN pg_replication_slots'
        . " USING (slot_name) WHERE member = '$member'", $expected, $what);
}

sub create_copied_slot {
    $cluster->sql('london', q{SELECT pg_create_logical_replication_slot('feed', 'test_decoding', failover => true)});
    return $cluster->wait_copies('london', 'feed');
}

sub drop_copied_slot {
    $cluster->drop_slots('london', 'feed');
    return $cluster->wait_slots('', qw(paris rome));
}

sub with_copies {
    my ($name, $code) = @_;
    return $copies && subtest($name, $code);
}

with_copies 'a slot without a consumer' => sub {
    create_copied_slot();
    wait_feedback('rome');
    make_dead_rows();
    is_vacuumed('plain', 'VACUUM removes the dead rows of an ordinary table');
    cmp_ok(dead_rows_after_vacuum('pg_class'), '>', 0, '... but not those of a catalog');
    read_on('london', 'feed');
    is_vacuumed('pg_class', '... until the consumer has read on');
    drop_copied_slot();
    wait_held_for($_, 0, "without a slot, nothing is held for $_") for qw(paris rome);
};

with_copies 'a standby is away' => sub {
    create_copied_slot();
    wait_feedback('rome');
    $cluster->stop('rome');
    my $offset = $cluster->log_size('rome');
    make_dead_rows();
    read_on('london', 'feed');
    my $xmin = q{SELECT catalog_xmin FROM pg_replication_slots WHERE slot_name = 'feed'};
    $cluster->poll('paris', $xmin, $cluster->sql('london', $xmin), 'the other copy follows the slot');
    wait_feedback('paris');
    is_vacuumed('plain', 'an absent standby holds back no ordinary table');
    cmp_ok(dead_rows_after_vacuum('pg_class'), '>', 0, '... but the catalog rows that its copy needs');
    $cluster->start('rome');
    $cluster->wait_replayed('london', 'rome');
    unlike($cluster->log_text('rome', $offset), qr/invalidating obsolete replication slot/, 'its copy stays valid');
    $cluster->wait_copies('london', 'feed');
    is_vacuumed('pg_class', 'after its return, those rows are removed');

    $cluster->stop('rome');
    make_dead_rows();
    read_on('london', 'feed');
    wait_held_for('rome', 1, 'the primary holds rows for it again');
    $cluster->reload_with('london', 'pg_ha.retention_time' => q{'1s'});
    is_vacuumed('pg_class', '... until the retention ends');
    $cluster->reload_with('london');
    $cluster->start('rome');
    $cluster->wait_replayed('london', 'rome');
    $cluster->wait_copies('london', 'feed');
    drop_copied_slot();
};

subtest 'a long report on a standby' => sub {
    create_copied_slot() if $copies;
    for my $feedback (qw(off on)) {
        $cluster->reload_with('paris', hot_standby_feedback => $feedback);
        $cluster->poll('paris', 'SHOW hot_standby_feedback', $feedback, "hot_standby_feedback is $feedback", 10);
        $cluster->wait_replayed('london', 'paris');
        my $report = $cluster->session('paris');
        $report->ask('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM ledger');
        wait_feedback('paris');
        make_dead_rows();
        is(dead_rows_after_vacuum('plain'), $feedback eq 'on' ? 5000 : 0, "dead rows stay only with 'on'");
        $report->end;
    }
    is_vacuumed('plain', '... and only until the report ends');
    $cluster->reload_with('paris');
    drop_copied_slot() if $copies;
};

subtest "a standby's own slot" => sub {
    $cluster->reload_with('paris', hot_standby_feedback => 'on');
    my $session = $cluster->session('paris');
    $session->begin(q{SELECT slot_name FROM pg_create_logical_replication_slot('own', 'test_decoding')});
    $cluster->until_true(60, 'paris has the slot', sub {
        $cluster->sql('london', 'SELECT pg_log_standby_snapshot(), txid_current()');
        return defined $session->answer(0.1);
    });
    $session->end;
    wait_feedback('paris');
    make_dead_rows();
    is_vacuumed('plain', 'with hot_standby_feedback, it holds back no ordinary table');
    cmp_ok(dead_rows_after_vacuum('pg_class'), '>', 0, '... but the catalogs');
    $cluster->wait_replayed('london', 'paris');
    is(scalar(my @rows = $cluster->consume('paris', 'own', 'plain')), 5000, 'its consumer gets each row');
    $cluster->reload_with('paris');
    is_vacuumed('pg_class', 'without hot_standby_feedback, it holds back nothing');
    $cluster->drop_slots('paris', 'own');
};

with_copies 'a delayed standby' => sub {
    $cluster->reload_with('oslo', %replica, recovery_min_apply_delay => q{'1h'});
    $cluster->poll('oslo', 'SHOW recovery_min_apply_delay', '1h', 'oslo is delayed');
    wait_feedback('oslo');
    make_dead_rows();
    is_vacuumed($_, "it does not hold back $_") for qw(plain pg_class);
    create_copied_slot();
    is($cluster->logical_slots('oslo'), '', '... and makes no copy');
    drop_copied_slot();
    $cluster->reload_with('oslo', %replica);
    $cluster->wait_replayed('london', 'oslo');
};

with_copies 'other standbys that no election promotes' => sub {
    create_copied_slot();
    $cluster->wait_slots('feed', 'oslo');
    $cluster->sql('oslo', 'SELECT pg_wal_replay_pause()');
    wait_feedback('oslo');
    make_dead_rows();
    read_on('london', 'feed');
    is_vacuumed($_, "a read replica that falls behind does not hold back $_") for qw(plain pg_class);
    $cluster->sql('oslo', 'SELECT pg_wal_replay_resume()');
    $cluster->wait_replayed('london', 'oslo');
    $cluster->wait_slots('feed', 'oslo');

    $cluster->reload_with('rome', 'pg_ha.failover_priority' => 0);
    $cluster->wait_slots('', 'rome');
    wait_held_for('rome', 0, 'nothing is held for a standby with priority 0');
    wait_held_for('paris', 1, '... unlike for one that can be promoted');
};
done_testing();
