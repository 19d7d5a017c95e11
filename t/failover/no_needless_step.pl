# SPDX-License-Identifier: PostgreSQL
#
# What a failover leaves out, counted and not timed.  The servers keep their spare segments.  The other standby connects while the
# winner is promoted.  That connection does not keep it from another winner.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaStock;
use Test::More;
use Time::HiRes qw(time);

my $cluster = PgHaCluster->new;
my $dir = $cluster->dir;
$cluster->{settings} = <<"END";
log_replication_commands = on
max_standby_streaming_delay = -1
min_wal_size = 200MB
max_wal_size = 400MB
archive_mode = on
archive_command = 'true'
pg_ha.promotion_command = 'while test -e $dir/hold-\$PG_HA_NODE; do sleep 0.05; done'
pg_ha.promotion_command_timeout = 5min
END
$cluster->start_all;
$cluster->write_node_settings('rome', 'pg_ha.failover_priority' => 0);
kill 'HUP', $cluster->postmaster('rome');
$cluster->poll('london', q{SELECT priority FROM ha_members WHERE name = 'rome'}, 0, 'rome is no candidate');
$cluster->sql('london', 'CREATE TABLE kept (id int, filler text)');

sub wal { return $cluster->data($_[0]) . '/pg_wal'; }
sub inodes { my ($name, @files) = @_; return join ' ', map { (stat wal($name) . "/$_")[1] // 'none' } @files; }

# The same places on the timeline of that primary.
sub renamed {
    my ($primary, @files) = @_;
    my $timeline = $cluster->sql($primary, 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)');
    return map { $timeline . substr $_, 8 } @files;
}

# All have the same WAL, which ends early in a segment.  (that segment, the spare ones)
sub come_to_rest {
    my ($primary) = @_;
    $cluster->wait_ready($primary);
    $cluster->sql($primary, $_) for 'CHECKPOINT', 'SELECT pg_switch_wal()', 'INSERT INTO kept VALUES (0)', 'CHECKPOINT';
    my ($end, $last) = split /\|/, $cluster->sql($primary, 'SELECT lsn, pg_walfile_name(lsn) FROM pg_current_wal_flush_lsn() lsn');
    $cluster->poll($_, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$_ has all WAL") for grep { $_ ne $primary } $cluster->names;
    return ($last, add_spare_segments($cluster, $primary, 30));
}

# The process that rome has got there.
sub hold_promotion {
    my ($old, $winner) = @_;
    PgHaCluster::write_file("$dir/hold-$winner", '');
    $cluster->kill_everything($old);
    return $cluster->process($winner, 'walsender');
}

# -- a promotion that takes longer than a stranger with a member's name may wait
my ($fragment, @spare) = come_to_rest('london');
my %before = map { $_ => inodes($_, @spare) } qw(paris rome);
my %log = map { $_ => $cluster->log_size($_) } qw(paris rome);
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');    # what it replays next is in conflict with each older snapshot of the roles
$cluster->sql('london', $_) for 'CREATE ROLE gone', 'DROP ROLE gone', 'VACUUM pg_authid', 'INSERT INTO kept VALUES (0)';
my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn()');
$cluster->poll($_, "SELECT pg_last_wal_receive_lsn() >= '$end'", 't', "$_ has received that") for qw(paris rome);
my $sender = hold_promotion('london', 'paris');
my $since = time;
$cluster->until_true(30, 'five seconds have passed, or that process has ended', sub { time > $since + 5 || !PgHaCluster::is_running($sender) });
unlike($cluster->log_text('paris', $log{paris}), qr/replication command/, 'rome has connected, and has asked nothing yet');
unlink "$dir/hold-paris";
$cluster->wait_log('paris', qr/open for writes on timeline/, 'the promotion does not wait for that connection', $log{paris}, 30);
$cluster->wait_standby_of('rome', $cluster->wait_primary('paris'));
is($cluster->sql('paris', 'SELECT pid FROM pg_stat_replication'), $sender, 'rome streams through that connection');
unlike($cluster->log_text('rome', $log{rome}), qr/hangs although/, '... and has not taken the wait for a fault');
ok(-e wal('rome') . "/archive_status/$fragment.done", 'rome will never archive the fragment in which the old timeline ends');
is(inodes($_, renamed('paris', @spare)), $before{$_}, "$_ has kept all 30 spare segments") for qw(paris rome);

$cluster->sql('paris', q{INSERT INTO kept SELECT i, repeat('x', 1000) FROM generate_series(1, 5000) i});
$cluster->power_off;
$cluster->launch($_) for $cluster->names;
my $primary = $cluster->wait_whole(120);
$cluster->poll_rows($_, 'SELECT count(*) FROM kept WHERE id > 0', 5000, "what was written into them is on $_ after a crash") for $cluster->names;

# -- the winner freezes before it is promoted
my ($winner) = grep { $_ ne $primary } qw(london paris);
come_to_rest($primary);
hold_promotion($primary, $winner);
$cluster->freeze($winner);
$cluster->start($primary);
$cluster->wait_standby_of('rome', $cluster->wait_primary($primary), 60);
unlink "$dir/hold-$winner";
$cluster->thaw($winner);
$primary = $cluster->wait_whole(120);

# -- the first of them holds WAL of its own place, as after half a record: on the new timeline that could pass for its own
($winner) = grep { $_ ne $primary } qw(london paris);
($fragment, @spare) = come_to_rest($primary);
for my $name ($winner, 'rome') {
    my $header = substr PgHaCluster::read_file(wal($name) . "/$fragment"), 0, 40;
    substr($header, 8, 8) = pack 'Q', unpack('x8 Q', $header) + 2**20;
    open my $out, '+<', wal($name) . "/$spare[0]" or die "$spare[0]: $!\n";
    print $out $header;
    close $out;
}
$cluster->kill_everything($primary);
$cluster->wait_standby_of('rome', $cluster->wait_primary($winner));
is(inodes($_, renamed($winner, $spare[-1])), 'none', "$_ leaves them to PostgreSQL") for $winner, 'rome';
done_testing();
