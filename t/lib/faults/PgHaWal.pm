# SPDX-License-Identifier: PostgreSQL
#
# Damage to the WAL of a test cluster, and the scenes in which it matters. Rows go into the table `acked`, one commit
# each, so that a test can count what was acknowledged.
package PgHaWal;

use strict;
use warnings;
use Exporter qw(import);
use PgHaCluster;
use PgHaSession;

our @EXPORT_OK = qw(block_replay commit_rows flip_byte kill_primary_for own_reason prefer rows_on segment_at
    wait_flushed wal_end);

sub wal_end {
    my ($cluster, $primary) = @_;
    return $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
}

# Returns the place of the first of these commits in the WAL: { file => segment name, offset => byte in it }.
sub commit_rows {
    my ($cluster, $primary, $count) = @_;
    $cluster->sql($primary, 'SET client_min_messages = warning; CREATE TABLE IF NOT EXISTS acked (id bigserial)');
    my $first = $cluster->sql($primary, 'INSERT INTO acked DEFAULT VALUES RETURNING pg_current_wal_insert_lsn()');
    $cluster->sql($primary, 'INSERT INTO acked DEFAULT VALUES') for 2 .. $count;
    return segment_at($cluster, $primary, $first =~ m{([0-9A-F]+/[0-9A-F]+)});
}

sub segment_at {
    my ($cluster, $primary, $lsn) = @_;
    my ($file, $offset) = split /\|/, $cluster->sql($primary, "SELECT * FROM pg_walfile_name_offset('$lsn')");
    return { file => $file, offset => $offset };
}

sub rows_on {
    my ($cluster, $name) = @_;
    return $cluster->sql($name, 'SELECT count(*) FROM acked');
}

# Damages the record that begins at this place, in its transaction ID: a record is aligned, so that is never split.
sub flip_byte {
    my ($cluster, $name, $place) = @_;
    my $path = $cluster->data($name) . "/pg_wal/$place->{file}";
    open my $file, '+<:raw', $path or die "$path: $!\n";
    seek $file, $place->{offset} + 4, 0;
    read $file, my $byte, 1;
    seek $file, $place->{offset} + 4, 0;
    print {$file} $byte ^ "\x55";
    close $file or die "$path: $!\n";
    return;
}

sub wait_flushed {
    my ($cluster, $primary, @standbys) = @_;
    my $end = wal_end($cluster, $primary);
    $cluster->poll($primary, "SELECT flush_lsn >= '$end' FROM pg_stat_replication WHERE application_name = '$_'", 't',
        "$_ has acknowledged all WAL") for @standbys;
    return;
}

# Replay on the standby waits for a query until the returned session ends. It needs max_standby_streaming_delay = -1.
# Recovery reads ahead, so the WAL that follows begins with a new segment, and more than it reads.
sub block_replay {
    my ($cluster, $primary, $standby) = @_;
    $cluster->sql($primary, 'CREATE TABLE queried ()');
    $cluster->poll($standby, q{SELECT to_regclass('queried') IS NOT NULL}, 't', "$standby has the table");
    my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($standby)->{port} . ' user=postgres');
    $session->ask('BEGIN; SELECT count(*) FROM queried');
    $cluster->sql($primary, 'DROP TABLE queried');
    $cluster->poll($standby, q{SELECT count(*) FROM pg_locks WHERE NOT granted}, 1, "replay on $standby waits");
    $cluster->sql($primary, 'SELECT pg_switch_wal()');
    return $session;
}

# Gives one standby a head start in elections. That is only 15 ms, so see kill_primary_for() if it has to win.
sub prefer {
    my ($cluster, $primary, $preferred, %settings) = @_;
    for my $name ($cluster->names) {
        my %own = $name eq $preferred ? ('pg_ha.failover_priority' => 200, %settings) : ();
        $cluster->write_node_settings($name, %own);
        kill 'HUP', $cluster->postmaster($name);
    }
    my $first = q{SELECT string_agg(name, ',') FROM ha_members WHERE priority = 200};
    $cluster->poll($_, $first, $preferred, "$_ knows that $preferred is preferred") for $cluster->names;
    return;
}

# Kills the primary so that $winner is elected, however busy the machine is. Both standbys must have all WAL.
# $follower keeps priority 0 until its settings are written again.
sub kill_primary_for {
    my ($cluster, $primary, $winner, $follower, $just_before) = @_;
    $cluster->write_node_settings($follower, 'pg_ha.failover_priority' => 0);
    kill 'HUP', $cluster->postmaster($follower);
    $cluster->poll($_, "SELECT priority FROM ha_members WHERE name = '$follower'", 0, "$_ knows that $follower follows")
        for $winner, $follower;
    # A member with priority 0 does start an election if the last heartbeat of the other standby reported less WAL.
    $cluster->poll($follower, "SELECT count(DISTINCT lsn) FROM ha_members WHERE name <> '$primary'", 1,
        "$follower knows that $winner has the same WAL");
    $just_before->() if $just_before;
    $cluster->kill_everything($primary);
    return;
}

sub own_reason { return 'SELECT reason FROM ha_members WHERE is_self'; }

1;
