# SPDX-License-Identifier: PostgreSQL
#
# The primary dies when the standbys have a part of a record that reaches exactly to the end of a segment. Recovery
# then waits for the first page of the next segment, even on the new timeline, and replays none of the new commits.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaSession;
use PgHaStock qw(add_spare_segments);
use PgHaWal qw(commit_rows rows_on);
use Test::More;

my $cluster = PgHaCluster->new(settings => "pg_ha.min_sync_standbys = 1\npg_ha.lease_duration = '1s'\n");
$cluster->start_all;

# Until its recovery is released, the primary hangs in the middle of a record. Returns the session that writes it.
sub hang_at_end_of_segment {
    my ($old, @standbys) = @_;
    $cluster->sql($old, 'SELECT pg_switch_wal()');
    commit_rows($cluster, $old, 5);
    my ($next) = add_spare_segments($cluster, $old, 1);
    my $end = $cluster->sql($old, 'SELECT lsn - file_offset + 1048576'
        . ' FROM pg_current_wal_lsn() lsn, pg_walfile_name_offset(lsn)');
    kill 'STOP', $cluster->process($old, 'walwriter');    # it would not publish the first segment as flushed
    $cluster->hold_recovery($old, $next);
    my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($old)->{port} . ' user=postgres');
    $session->begin(q{SELECT pg_logical_emit_message(false, 'long', repeat('x', 3000000))});
    $cluster->poll($_, 'SELECT pg_last_wal_receive_lsn()', $end, "$_ has WAL up to the segment's end") for @standbys;
    return $session;
}

# Returns the old primary, the new one and its standby.
sub die_at_end_of_segment {
    my $old = $cluster->wait_whole(120);
    my @standbys = grep { $_ ne $old } $cluster->names;
    my $session = hang_at_end_of_segment($old, @standbys);
    $cluster->kill_everything($old);
    $cluster->release_recovery($old);
    $session->end;
    my $new = $cluster->wait_primary(@standbys);
    return ($old, $new, grep { $_ ne $new } @standbys);
}

subtest 'the primary lives, and a standby that archives streams the segment again' => sub {
    my $archived = $cluster->dir . '/archived';
    $cluster->stop('rome');
    $cluster->write_node_settings('rome', archive_mode => 'always', archive_command => "'echo %f >>$archived'");
    $cluster->start('rome');
    $cluster->wait_standby_of('rome', 'london');
    my $session = hang_at_end_of_segment(qw(london paris rome));
    my $file = $cluster->sql('london', 'SELECT pg_walfile_name(pg_current_wal_flush_lsn())');
    my $is_done = sub { -e $cluster->data('rome') . "/pg_wal/archive_status/$_[0].done" };
    $cluster->until_true(60, 'rome has archived the segment', sub { $is_done->($file) });
    my $walreceiver = $cluster->process('rome', 'walreceiver');
    kill 'TERM', $walreceiver;
    $cluster->poll('rome', "SELECT status FROM pg_stat_wal_receiver WHERE pid <> $walreceiver", 'streaming',
        'rome has reconnected');
    $cluster->release_recovery('london');
    kill 'CONT', $cluster->process('london', 'walwriter');
    $session->leave;
    my $last = $cluster->sql('london', 'SELECT pg_walfile_name(pg_switch_wal())');
    $cluster->until_true(60, 'rome has archived the later segments', sub { $is_done->($last) });
    is(scalar(() = PgHaCluster::read_file($archived) =~ /^$file$/mg), 1, 'it has archived the segment once');
    $cluster->stop('rome');
    $cluster->write_node_settings('rome');
    $cluster->start('rome');
    $cluster->wait_standby_of('rome', 'london');
    $cluster->sql('london', 'DROP TABLE acked');
};

subtest 'the new primary dies too' => sub {
    my ($old, $new, $standby) = die_at_end_of_segment();
    commit_rows($cluster, $new, 20);
    $cluster->kill_everything($new);
    $cluster->launch($old);
    safety(is(rows_on($cluster, $cluster->wait_primary($old, $standby)), 25,
        'the next primary has every acknowledged row'));
    $cluster->start($new);
};

subtest 'the new primary lives, and writes little' => sub {
    my (undef, $new, $standby) = die_at_end_of_segment();
    my $log = $cluster->log_size($standby);
    commit_rows($cluster, $new, 20);
    my $committed = $cluster->sql($new, 'SELECT now()');
    $cluster->poll($new, "SELECT now() - last_heard > '$committed' FROM ha_members WHERE name = '$standby'", 't',
        "$standby has sent a heartbeat since");
    my $ahead = "SELECT lsn > pg_current_wal_flush_lsn() FROM ha_members WHERE name = '$standby'";
    is($cluster->sql($new, $ahead), 'f', "$standby reports no WAL that it lacks");
    $cluster->poll_rows($standby, 'SELECT count(*) FROM acked', rows_on($cluster, $new),
        'it replays the new commits', 30);
    like($cluster->log_text($standby), qr/for the rest of a record of the old timeline/, 'after a restart in place');
};

done_testing();
