# SPDX-License-Identifier: PostgreSQL
#
# A standby whose replay is stuck or slow does not decide how long a failover takes.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaGrayCase qw(gray_standby wait_all_fit reasons_of);
use PgHaNegative;
use PgHaWal qw(flip_byte prefer segment_at wait_flushed);
use Test::More;
use Time::HiRes qw(sleep);

# A standby whose WAL replay hangs or crawls cannot follow a new primary, which then has to commit alone.
my $cluster = PgHaCluster->new(limit => 600, settings => "pg_ha.min_sync_standbys = 0\n");
$cluster->start_all;
my (%startup, %brake);

sub stop_replay {
    my ($name) = @_;
    return kill 'STOP', $startup{$name} = $cluster->process($name, 'startup');
}

# The startup process then runs for a fraction of a millisecond in each 100 ms.
sub slow_replay {
    my ($name) = @_;
    stop_replay($name);
    $brake{$name} = $cluster->start_program("brake-$name", sub {
        while (kill 'CONT', $startup{$name}) {
            sleep 0.0001;
            kill 'STOP', $startup{$name};
            sleep 0.1;
        }
    });
    return;
}

sub write_backlog {
    my ($primary) = @_;
    return $cluster->sql($primary, 'CREATE TABLE IF NOT EXISTS bulk (n int); ' .
        'INSERT INTO bulk SELECT generate_series(1, 400000)');
}

sub resume_replay {
    my ($name) = @_;
    if (my $brake = delete $brake{$name}) {
        kill 'KILL', $brake;
        $cluster->until_true(10, 'the brake has ended', sub { !PgHaCluster::is_running($brake) });
    }
    return kill 'CONT', $startup{$name};
}

# No probe has found this fault yet, so the standby is usually elected, and has to give up. This case comes first:
# after a stall, the standby measures a slow replay, and lets the other one run for election.
gray_standby($cluster, name => 'startup process hangs just before the failover', ahead => 1,
    fault => \&stop_replay, repair => \&resume_replay);

gray_standby($cluster, name => 'startup process hangs', reason => 'replay_stalled', ahead => 1,
    fault => \&stop_replay, repair => \&resume_replay);

gray_standby($cluster, name => 'replay is slow, 25 MB behind', reason => 'replay_slow', ahead => 1,
    fault => sub { slow_replay(@_); write_backlog($cluster->find_primary) }, repair => \&resume_replay);

# The stuck standby does not know that its unreplayed WAL is damaged. The other one, which has every commit, must not
# take that damage for its own.
{
    my $old = wait_all_fit($cluster);
    my ($stuck, $sound) = grep { $_ ne $old } $cluster->names;
    stop_replay($stuck);
    $cluster->poll($old, reasons_of($stuck), qr/replay_stalled/, "$stuck is stuck");
    $cluster->hold_stream($old, $sound);
    my $commit = $cluster->sql($old,
        'SET synchronous_commit = local; CREATE TABLE unconfirmed (); SELECT pg_current_wal_insert_lsn()');
    my $damaged = segment_at($cluster, $old, $commit);
    wait_flushed($cluster, $old, $stuck);
    flip_byte($cluster, $stuck, $damaged);
    my %logged = map { $_ => $cluster->log_size($_) } $stuck, $sound;
    $cluster->kill_everything($old);
    $cluster->wait_log($stuck, qr/promotion failed/, 'the relayed WAL is of no use', $logged{$stuck});
    is($cluster->sql($sound, reasons_of($sound)), '{}', "$sound is still fit");
    unlike($cluster->log_text($sound, $logged{$sound}), qr/its WAL is damaged/, 'and reports no damage');
    resume_replay($stuck);
    $cluster->start($old);
}

# Both standbys are slow, and the old primary comes back at once.
my $old = wait_all_fit($cluster);
my @standbys = grep { $_ ne $old } $cluster->names;
my $ledger = $cluster->ledger;
$ledger->start;
slow_replay($_) for @standbys;
write_backlog($old);
$cluster->poll($old, reasons_of($_), qr/replay_slow/, "$_ is slow") for @standbys;
$cluster->poll($old, q{SELECT expected_failover_time > '10 s' FROM ha_cluster}, 't', 'a long failover is predicted');
my $term = $cluster->sql($old, 'SELECT term FROM ha_cluster');
kill 'KILL', $cluster->process($old, 'checkpointer');
$cluster->poll($old, "SELECT ha_is_primary() AND term > $term FROM ha_cluster", 't', 'the old primary takes over');
$ledger->wait(20, 'on the old primary', $old);
$ledger->verify($old);
resume_replay($_) for @standbys;

# Above, a verdict and the promotion's timeout race. An operator's choice overrides the verdict, and leaves the timeout.
$old = wait_all_fit($cluster);
my ($hanging, $behind) = grep { $_ ne $old } $cluster->names;
$cluster->sql($old, 'SELECT ha_pause()');
$cluster->hold_stream($old, $behind);
$cluster->sql($old, 'CREATE TABLE not_on_both ()');
stop_replay($hanging);
my $logged = $cluster->log_size($hanging);
$cluster->kill_everything($old);
$cluster->until_true(60, "$hanging is elected", sub {
    $cluster->try_sql($hanging, 'SELECT ha_failover()', 10);
    return $cluster->log_text($hanging, $logged) =~ /candidate to promoting/;
});
$cluster->wait_log($hanging, qr/promotion failed: PostgreSQL made no progress/, 'the promotion is given up', $logged);
resume_replay($hanging);

$cluster->end;

# Without the verdict both standbys run for election, and the other one can win with relayed WAL.
negative_control(without => 'verdict_ignored', finds => 'unfit_elected', scenario => sub {
    ($cluster) = @_;
    prefer($cluster, 'london', 'paris');
    stop_replay('paris');
    $cluster->poll('london', reasons_of('paris'), qr/replay_stalled/, 'paris is stuck');
    $cluster->hold_stream('london', 'rome');
    $cluster->sql('london', 'CREATE TABLE only_on_paris ()');
    $cluster->kill_everything('london');
    $cluster->until_true(30, 'a standby is elected', sub {
        grep { $cluster->log_text($_) =~ /candidate to promoting/ } qw(paris rome);
    });
    my $elected = $cluster->log_text('paris') =~ /candidate to promoting/ ? 1 : 0;
    resume_replay('paris');
    return ($cluster->wait_primary(qw(paris rome)), unfit_elected => $elected);
});

done_testing();
