# SPDX-License-Identifier: PostgreSQL
#
# A standby prepares for a new timeline in steps: it connects during the promotion, writes the history file, copies
# the timeline's first segment from its own WAL, and streams from the page at which replay stands. It is killed at
# each step, starts again, and then has to supply every row as the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCrash;
use PgHaSafety;
use PgHaWal qw(commit_rows kill_primary_for prefer rows_on wait_flushed);
use Test::More;

# No step waits for the lease to expire, and a stall of the machine must not replace the primary within one.
my $cluster = PgHaCrash->new(limit => 600, settings => "fsync = on\npg_ha.lease_duration = '5s'\n");
$cluster->start_all;
my $rows = 0;
my $copy = '*/pg_wal/xlogtemp.pg_ha';
my $segment = '*/pg_wal/' . '[0-9A-F]' x 24;

for my $step (
    [ 'connected, before the history file exists', before => 'rename', path => '*/pg_wal/*.history' ],
    [ 'before the copy is written', before => 'write', path => $copy ],
    [ 'before the copy has its size', before => 'allocate', path => $copy ],
    [ 'before the copy is flushed', before => 'fsync', path => $copy ],
    [ 'before the copy is renamed', before => 'rename', path => $segment ],
    [ 'after the copy is renamed', after => 'rename', path => $segment ],
    [ 'after the first write of the resumed stream', after => 'write', path => $segment ],
) {
    my ($what, @point) = @{$step};
    my $old = $cluster->wait_whole(120);
    my ($winner, $follower) = grep { $_ ne $old } $cluster->names;
    $cluster->sql($old, 'CHECKPOINT');    # so that no further WAL comes while the crash is armed
    $cluster->sql($old, q{SELECT pg_switch_wal(), pg_logical_emit_message(true, 'filler', repeat('x', 100000))});
    commit_rows($cluster, $old, 5);
    $rows += 5;
    wait_flushed($cluster, $old, $winner, $follower);
    kill_primary_for($cluster, $old, $winner, $follower,
        sub { $cluster->arm_crash($follower, process => 'walreceiver', @point) });
    $cluster->crash($follower);
    $cluster->start($_) for $follower, $old;
    my $primary = $cluster->wait_whole(120);
    prefer($cluster, $primary, $follower);
    $cluster->switch_over($primary, $follower) if $primary ne $follower;
    safety(is(rows_on($cluster, $cluster->wait_primary($follower)), $rows, "killed $what: it has every row"));
    unlike($cluster->log_text($follower), qr/PANIC|damaged or missing|re-cloning/, 'and needed no repair');
}
done_testing();
