# SPDX-License-Identifier: PostgreSQL
#
# WAL that a standby has acknowledged is damaged before the standby replays it. The standby fetches that WAL again.
# If it wins an election first, it does not open, and the other standby is elected with every row.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaWal qw(block_replay commit_rows flip_byte kill_primary_for prefer rows_on wait_flushed);
use Test::More;

my $cluster = PgHaCluster->new(settings => "max_standby_streaming_delay = -1\nmax_standby_archive_delay = -1\n");
$cluster->start_all;
my $rows = 0;
my $hold = $cluster->dir . '/hold';
my %held_promotion = (
    'pg_ha.promotion_command' => "'while test -e $hold; do sleep 0.05; done'",
    'pg_ha.promotion_command_timeout' => '2min',
);

# Returns the primary, the standby that would be elected, and the other standby.
sub roles {
    my (%settings) = @_;
    my $primary = $cluster->wait_whole(120);
    my ($victim, $sound) = grep { $_ ne $primary } $cluster->names;
    prefer($cluster, $primary, $victim, %held_promotion, %settings);
    $cluster->poll($primary, q{SELECT cardinality(string_to_array(sync_set, ',')) FROM ha_cluster}, 3, 'all count');
    return ($primary, $victim, $sound);
}

# Commits in two segments, on both standbys. Returns the place of the first.
sub acknowledge {
    my ($primary, @standbys) = @_;
    my $place = commit_rows($cluster, $primary, 10);
    $cluster->sql($primary, 'SELECT pg_switch_wal()');
    commit_rows($cluster, $primary, 10);
    $rows += 20;
    wait_flushed($cluster, $primary, @standbys);
    return $place;
}

sub fail_over {
    my ($primary, $victim, $sound) = @_;
    my $log = $cluster->log_size($victim);
    PgHaCluster::write_file($hold, '');
    kill_primary_for($cluster, $primary, $victim, $sound);
    $cluster->poll($victim, 'SELECT role FROM ha_members WHERE is_self', 'promoting', "$victim is elected");
    $cluster->write_node_settings($sound);
    kill 'HUP', $cluster->postmaster($sound);
    $cluster->poll($sound, 'SHOW pg_ha.failover_priority', 100, "$sound may succeed it");
    unlink $hold or die "unlink: $!\n";
    my $new = $cluster->wait_primary($victim, $sound);
    safety(is(rows_on($cluster, $new), $rows, 'the new primary has every acknowledged row'));
    is($new, $sound, 'it is the standby with sound WAL');
    $cluster->wait_log($victim, qr/promotion failed: replay ends before/, "$victim has resigned", $log);
    $cluster->poll_rows($victim, 'SELECT count(*) FROM acked', $rows, "$victim has fetched its WAL again");
    $cluster->start($primary);
    return $cluster->log_text($victim, $log);
}

subtest 'one bad byte, and the primary dies' => sub {
    my ($primary, $victim, $sound) = roles();
    my $query = block_replay($cluster, $primary, $victim);
    flip_byte($cluster, $victim, acknowledge($primary, $victim, $sound));
    unlike(fail_over($primary, $victim, $sound), qr/restarting in place/, 'without a restart');
    $query->end;
};

subtest 'a missing segment, and the primary dies' => sub {
    my ($primary, $victim, $sound) = roles();
    my $query = block_replay($cluster, $primary, $victim);
    my $place = acknowledge($primary, $victim, $sound);
    unlink $cluster->data($victim) . "/pg_wal/$place->{file}" or die "unlink: $!\n";
    fail_over($primary, $victim, $sound);
    $query->end;
};

subtest 'one bad byte, and the primary lives' => sub {
    my ($primary, $victim, $sound) = roles();
    my $query = block_replay($cluster, $primary, $victim);
    flip_byte($cluster, $victim, acknowledge($primary, $victim, $sound));
    my $known = $cluster->sql($victim, 'SELECT now()');
    my $log = $cluster->log_size($victim);
    $query->end;
    $cluster->poll_rows($victim, 'SELECT count(*) FROM acked', $rows, "$victim replays all rows");
    my $codes = q{SELECT string_agg(code, ' ' ORDER BY at) FROM ha_events WHERE code LIKE 'wal\_%'};
    $cluster->poll($victim, "$codes AND at > '$known'", 'wal_damaged wal_repaired', 'and reports both steps');
    unlike($cluster->log_text($victim, $log), qr/restarting in place/, 'without a restart');
};

# Only the trigger of the promotion ends the delay, so the damage is found after it.
subtest 'one bad byte on a delayed standby' => sub {
    my ($primary, $victim, $sound) = roles(recovery_min_apply_delay => "'1h'");
    $cluster->sql($primary, $_) for 'CREATE TABLE delayed ()', 'SELECT pg_switch_wal()';
    flip_byte($cluster, $victim, acknowledge($primary, $victim, $sound));
    $cluster->write_node_settings($victim, %held_promotion);    # for its restart
    my $log = fail_over($primary, $victim, $sound);
    like($log, qr/restarting in place to cancel the promotion/, 'it has restarted');
    unlike($log, qr/selected new timeline/, 'and has created no timeline');
};

done_testing();
