# SPDX-License-Identifier: PostgreSQL
#
# While a member is away every data node keeps the WAL that it lacks in a replication slot, and the next primary has it as well.  Beyond a limit
# of size or time the slot goes, the WAL goes, and everybody is told what to do.  Whatever happens to slots, streaming and commits go on.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use File::Path qw(remove_tree);
use Test::More;

# Three voters, so that a failover is possible while the fourth, a learner, is away.  PostgreSQL itself keeps nothing.
my $cluster = PgHaCluster->new(nodes => [qw(london paris rome oslo)], limit => 420,
    settings => "wal_keep_size = 0\nmin_wal_size = 2MB\nmax_wal_size = 4MB\npg_ha.retention_size = 1GB\nmax_replication_slots = 3\n");
my @voters = qw(london paris rome);
my @others = qw(paris rome oslo);

# Each time a segment, 1 MB.
sub write_wal {
    my ($primary, $segments) = @_;
    for (1 .. $segments) {
        $cluster->sql($primary, q{INSERT INTO filler (text) VALUES ('x')});
        $cluster->sql($primary, 'SELECT pg_switch_wal()');
    }
}
# What removes WAL.  A standby does it only after it has replayed a checkpoint of its primary.
sub checkpoint {
    my ($primary, @standbys) = @_;
    $cluster->sql($primary, 'CHECKPOINT');
    my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    for my $standby (@standbys) {
        $cluster->poll($standby, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$standby has replayed the checkpoint");
        $cluster->sql($standby, 'CHECKPOINT');
    }
}
sub segment_received {
    my ($name) = @_;
    my ($upper, $lower) = split m{/}, $cluster->sql($name, 'SELECT pg_last_wal_receive_lsn()');
    return hex($upper) * 4096 + (hex($lower) >> 20);
}
sub oldest_segment {
    my ($name) = @_;
    my ($file) = split /\n/, $cluster->sql($name, q{SELECT substr(name, 9) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' ORDER BY 1 LIMIT 1});
    return hex(substr $file, 0, 8) * 4096 + hex(substr $file, 8);
}
sub slot_state {
    my ($name, $member, $state, $what) = @_;
    $cluster->poll($name, "SELECT state FROM ha_slots WHERE member = '$member'", $state, "$name: $member is $state ($what)");
}
sub set {
    my ($name, %settings) = @_;
    $cluster->write_node_settings($name, %settings);
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}

# -- one of three slots is taken, so one of three members has none
$cluster->start_first;
$cluster->sql('london', q{SELECT pg_create_physical_replication_slot('mine', true)});    # it keeps WAL for the copies until they start
$cluster->sql('london', q{SELECT pg_create_physical_replication_slot('pg_ha_confirmed', true)});
$cluster->poll('london', q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'pg_ha_confirmed'}, '0',
    'what is left of a time with wal_level = logical keeps no WAL');
$cluster->clone($_, 'london') for @others;    # pg_basebackup needs a slot as well
$cluster->start($_) for qw(paris rome);
$cluster->poll('london', 'SELECT failover_possible, voters FROM ha_cluster', 't|3', 'three nodes vote');
$cluster->start('oslo');    # earlier, it could get a vote
my $states = q{SELECT string_agg(state, ' ' ORDER BY state) FROM ha_slots WHERE member IS NOT NULL};
$cluster->poll('london', $states, 'following following none', 'one of three members has no slot');
for my $view ('ha_members WHERE is_self', 'ha_cluster', 'ha_events') {
    $cluster->poll('london', "SELECT max(reason) FILTER (WHERE reason LIKE '%WAL cannot be kept for%max_replication_slots (3)%') IS NOT NULL FROM $view",
        't', "$view says so");
}
is($cluster->sql('london', q{SELECT count(*) FROM ha_events WHERE reason LIKE 'WAL cannot be kept for%'}), '1', 'told once');
$cluster->wait_standby_of($_, 'london') for @others;
unlike($cluster->log_text('london'), qr{ERROR: .*replication slot}, 'and the log is not filled with it');
$cluster->sql('london', q{SELECT pg_drop_replication_slot('mine')});
$cluster->poll('london', $states, 'following following following', 'a slot that becomes free is used');
$cluster->poll('london', q{SELECT count(*) FROM ha_members WHERE reason LIKE '%WAL cannot be kept%'}, '0', 'and the alarm is over');

# -- every node has a slot for every other, and moves it on
$cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'mine'}, '0', "$_ keeps nothing for it any more") for @voters;
my %log = map { $_ => $cluster->log_size($_) } @voters;
$cluster->sql('london', 'CREATE TABLE filler (id serial, text text)');
for my $name ($cluster->names) {
    $cluster->poll($name, q{SELECT count(*) FROM ha_slots s JOIN pg_replication_slots p USING (slot_name)
        WHERE s.state = 'following' AND p.restart_lsn IS NOT NULL AND NOT p.active AND s.away_since IS NULL}, '3', "$name follows the three others");
}
write_wal('london', 4);
checkpoint('london', @others);
for my $name ($cluster->names) {
    $cluster->poll($name, q{SELECT bool_and(pg_wal_lsn_diff(coalesce(pg_last_wal_receive_lsn(), CASE WHEN pg_is_in_recovery() THEN NULL
        ELSE pg_current_wal_lsn() END), restart_lsn) <= 1024 * 1024) FROM pg_replication_slots}, 't', "the slots of $name move on");
}
$cluster->sql('london', q{SELECT pg_drop_replication_slot(slot_name) FROM ha_slots WHERE member = 'rome'});
$cluster->poll('london', q{SELECT count(*) FROM pg_replication_slots WHERE restart_lsn IS NOT NULL}, '3', 'a slot dropped by hand is made again');

# -- a member is away
my $identity = $cluster->sql('oslo', 'SELECT node_id FROM ha_members WHERE is_self');
my $left_at = segment_received('oslo');
$cluster->kill_everything('oslo');
slot_state($_, 'oslo', 'holding', 'it was killed') for @voters;
my $kept = q{SELECT p.restart_lsn FROM ha_slots s JOIN pg_replication_slots p USING (slot_name) WHERE s.member = 'oslo'};
my %at = map { $_ => $cluster->sql($_, $kept) } qw(london paris);
write_wal('london', 6);
checkpoint('london', qw(paris rome));
write_wal('london', 2);
checkpoint('london', qw(paris rome));
for my $name (@voters) {
    slot_state($name, 'oslo', 'holding', 'it is away');
    cmp_ok(oldest_segment($name), '<=', $left_at, "$name still has the WAL that oslo lacks");
    $cluster->poll($name, q{SELECT bytes > 7 * 1024 * 1024, away > '0 s', limit_bytes <= 1024 * 1024 * 1024, limit_time FROM ha_slots
        WHERE member = 'oslo'}, 't|t|t|24:00:00', "$name says how much, how long, and up to when");
}
is($cluster->sql('london', $kept), $at{london}, 'its slot stays where it was');

# -- a standby crashes and restarts: the slots are there again, the counting goes on
kill 'KILL', $cluster->process('paris', 'background writer');
$cluster->poll('paris', $kept, $at{paris}, 'also through a crash restart');
slot_state('paris', 'oslo', 'holding', 'paris knows what its slot is for');
$cluster->wait_standby_of('paris', 'london');
$cluster->poll('london', 'SELECT failover_possible FROM ha_cluster', 't', 'a failover is possible');

# -- a failover, and the member comes back
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary('paris', 'rome');
my ($standby) = grep { $_ ne $primary } qw(paris rome);
$cluster->wait_standby_of($standby, $primary);
write_wal($primary, 3);
checkpoint($primary, $standby);
write_wal($primary, 1);
checkpoint($primary, $standby);
cmp_ok(oldest_segment($_), '<=', $left_at, "$_ still has it after the failover") for $primary, $standby;
my $log = $cluster->log_size('oslo');
$cluster->start('oslo');
$cluster->wait_standby_of('oslo', $primary);
my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
$cluster->poll('oslo', "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', 'oslo has caught up');
unlike($cluster->log_text('oslo', $log), qr{has already been removed}, 'without having missed any WAL');
is($cluster->sql('oslo', 'SELECT node_id FROM ha_members WHERE is_self'), $identity, 'and without having been cloned');
slot_state($primary, 'oslo', 'following', 'it is back');
$cluster->start('london');
$cluster->wait_standby_of('london', $primary);
slot_state($primary, 'london', 'following', 'it is back');
@others = grep { $_ ne $primary } @voters;

# -- limits of PostgreSQL, and of time
$cluster->stop('oslo');
slot_state($primary, 'oslo', 'holding', 'it was stopped');
set($primary, max_slot_wal_keep_size => "'200MB'");
$cluster->poll($primary, q{SELECT limit_bytes FROM ha_slots WHERE member = 'oslo'}, 200 * 1024 * 1024, q{PostgreSQL's limit counts if it is lower});
set($primary, 'pg_ha.retention_time' => "'2s'");
$cluster->poll($primary, q{SELECT state, limit_time, reason LIKE 'disconnected for%limit 2 s: it re-clones itself%' FROM ha_slots WHERE member = 'oslo'},
    'dropped|00:00:02|t', 'too long away');
is($cluster->sql($primary, q{SELECT count(*) FROM pg_replication_slots}), '2', 'its slot is gone');
is($cluster->sql($primary, q{SELECT count(*) FROM ha_events WHERE reason LIKE 'no longer retains WAL for oslo: disconnected for%'}), '1', 'told once');
set($primary, 'pg_ha.retention_time' => "'-1'");
$cluster->poll($primary, q{SELECT state, limit_time FROM ha_slots WHERE member = 'oslo'}, 'holding|', 'a higher limit brings it back while the WAL is there');
$cluster->start('oslo');
$cluster->wait_standby_of('oslo', $primary);
$cluster->poll($primary, q{SELECT state, away FROM ha_slots WHERE member = 'oslo'}, 'following|', 'and so does its member');

# -- a limit of size
sub wal_goes {    # once the slots of those that follow have moved, too
    my ($what, @names) = @_;
    $cluster->until_true(60, $what, sub {
        write_wal($primary, 1);
        checkpoint($primary, @others);
        return !grep { oldest_segment($_) <= $left_at } @names;
    });
    pass($what);
}
for my $name (@voters) {
    set($name, 'pg_ha.retention_size' => "'6MB'");
    $cluster->poll($name, 'SHOW pg_ha.retention_size', '6MB', "$name has the new limit");
}
$left_at = segment_received('oslo');
$cluster->stop('oslo');
write_wal($primary, 8);
for my $name (@voters) {
    slot_state($name, 'oslo', 'dropped', 'it is more than 6 MB behind');
    $cluster->poll($name, q{SELECT count(*) FROM ha_slots JOIN pg_replication_slots USING (slot_name) WHERE member = 'oslo'}, '0', "$name has no slot for it");
    $cluster->poll($name, q{SELECT count(*) FROM ha_slots WHERE state = 'following'}, '2', '... but for the others');
    $cluster->poll($name, q{SELECT count(*) FROM ha_events WHERE reason LIKE 'no longer retains WAL for oslo:%behind, limit%re-clones itself%'}, '1',
        'told once, with what to do');
}
wal_goes('the WAL is gone', @voters);
$cluster->poll($primary, q{SELECT reason LIKE '%has been removed%' FROM ha_slots WHERE member = 'oslo'}, 't', 'and the view says so');
$cluster->start('oslo');
$cluster->wait_log($primary, qr{requested WAL segment \w+ has already been removed}, 'oslo cannot go on');
$cluster->stop('oslo');

# -- it is cloned again, under a new identity
remove_tree($cluster->data('oslo'), $cluster->state_directory('oslo'));
$cluster->clone('oslo', $primary);
$cluster->start('oslo');
$cluster->wait_standby_of('oslo', $primary);
slot_state($primary, 'oslo', 'following', 'it was cloned');
$cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots}, '3', "the slot of the old identity is gone on $_") for @voters;

# -- switched off there are no slots, which shows what they are for
set($_, 'pg_ha.retention_size' => '0') for @voters;
$cluster->poll($_, q{SELECT count(*) FROM pg_replication_slots}, '0', "$_ keeps no slots") for @voters;
$cluster->poll($primary, q{SELECT string_agg(state, ' ') FROM ha_slots WHERE reason LIKE 'switched off%'}, 'none none none', 'and the view says why');
$left_at = segment_received('oslo');
$cluster->kill_everything('oslo');
write_wal($primary, 3);
wal_goes('without a slot the WAL is gone', $primary);
# The drop of the first slot is logged a moment after the slot is gone.
unlike($cluster->log_text($_, $log{$_}) =~ s/drops replication slot mine,//r, qr{replication slot}, "no chatter in the log of $_") for @voters;
done_testing();
