# SPDX-License-Identifier: PostgreSQL
#
# A rewind or a clone is cut off at any moment, by kill -9 of everything or by a stop, also several times in a row.  The next start
# finishes it.  A start without pg_ha, on a copy, finds a standby or nothing that it could open, never a writable server.
# PG_HA_KILL_POINTS=40 PG_HA_CLONE_POINTS=20 cut off more often (make rejoin-sweep).
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use Test::More;
use Time::HiRes qw(sleep time);

# How, and in which phase; none: before a rejoin is asked for.
my @rewinds = qw(kill:hiding kill:saving kill:rewinding kill:recovering kill:rewinding kill:finishing
    smart: fast:requested immediate:rewinding smart:recovering fast:rewinding smart:finishing immediate:saving smart:rewinding fast:done);
my @clones = qw(kill:cloning fast:cloning smart:cloning kill:swapping immediate:cloning);
srand 1;
my $sweep = $ENV{PG_HA_KILL_POINTS} // $ENV{PG_HA_CLONE_POINTS};
push @rewinds, $rewinds[rand @rewinds] while @rewinds < ($ENV{PG_HA_KILL_POINTS} // 0);
push @clones, $clones[rand @clones] while @clones < ($ENV{PG_HA_CLONE_POINTS} // 0);

# Without checksums it depends on wal_log_hints whether pg_rewind can be used.
my $cluster = PgHaCluster->new(limit => 900 + 30 * (@rewinds + @clones), checksums => 0, settings => "pg_ha.min_sync_standbys = 1\n");
$cluster->start_all;
make_filler($cluster, 50000);
my $new = die_diverged($cluster, 'london', 5000);
$cluster->ledger->stop;
my ($data, $state, $kept) = ($cluster->data('london'), $cluster->state_directory('london'), "$cluster->{dir}/kept");
$cluster->must_run('cp', '-a', $data, $kept);
unlink "$kept/postmaster.pid";    # its number may be another's by the time of the next start

# Begins a rejoin, or goes on with the one that was cut off, and ends the server in that phase, or a moment later.  Short phases
# may go by unseen.  Answers the phase in which it was.
sub cut_off {
    my ($how, $phase) = @_;
    my ($log, $begun) = ($cluster->log_size('london'), $cluster->rejoin_phase('london'));
    $cluster->launch('london');
    $cluster->until_true(60, 'the rejoin goes on', sub { $cluster->log_text('london', $log) =~ /running pg_ha_rejoin/ }) if $begun;
    my $end = time + 90;
    my $seen;
    sleep 0.001 until ($seen = $cluster->rejoin_phase('london')) =~ m{^($phase|done)$} || time > $end;
    my $delay = $seen eq '' ? 0.5 : $sweep ? 0.4 : $how eq 'kill' ? 0 : 0.1;
    sleep $delay * rand;
    my ($from, $pid) = (time, $cluster->postmaster('london'));
    if ($how eq 'kill') { $cluster->kill_everything('london'); }
    else {
        $cluster->request_stop('london', $how);
        sleep 0.01 while PgHaCluster::is_running($pid) && time < $from + 20;
        if (PgHaCluster::is_running($pid)) {
            # PostgreSQL's own: a fast or smart stop between the start of recovery in a crash-restart cycle and its first report.
            like($cluster->rejoin_phase('london'), qr{^(done|requested|given_up|)$}, "a $how stop that is not heeded ($seen) is PostgreSQL's, no helper runs");
            diag("$how stop at $seen was not heeded within 20 s");
            $cluster->stop('london', 'immediate');
        }
    }
    my $at = $cluster->rejoin_phase('london');
    return 'none' unless $at;
    my $stock = $cluster->opens_without_pg_ha('london');
    isnt($stock, 'writable', "$how in phase $at: without pg_ha it is $stock");
    return $at;
}

# So many of them in a row for each rejoin; then the next start ends it.
sub cut_off_often {
    my ($in_a_row, $restore, @cuts) = @_;
    my (%found, $count);
    while (my $cut = shift @cuts) {
        $restore->() unless $count;
        my $at = cut_off(split /:/, $cut, 2);
        ++$found{$at};
        next if ++$count < $in_a_row && $at ne 'done' && @cuts;
        $count = 0;
        $cluster->start('london');
        $cluster->wait_home('london');
        is($cluster->sql('london', 'SELECT pg_is_in_recovery()'), 't', 'the next start ends as a standby');
        $new = $cluster->wait_whole(120);
        $cluster->compare_data($new, ['london'], qw(ledger filler));
        is(join(' ', grep { -e "$data/$_" } qw(pg_ha.rejoin pg_ha.clone pg_ha.old)), '', 'nothing is left behind');
        $cluster->kill_everything('london');
    }
    note('cut off in these phases: ' . join ', ', map { "$_ $found{$_}" } sort keys %found);
    return %found;
}

# -- while it is rewound
my %found = cut_off_often(3, sub {
    $cluster->must_run('rm', '-rf', $data, "$state/rejoin");
    $cluster->must_run('cp', '-a', $kept, $data);
}, @rewinds);
cmp_ok(scalar(grep { !/^(none|done)$/ } keys %found), '>=', 3, 'several phases were hit');

# -- while it clones itself anew; its state comes back with its data, so the others give it a new identity
unlink "$state/rejoin";
$cluster->must_run('cp', '-a', $state, "$kept.pg_ha");
%found = cut_off_often(2, sub {
    $cluster->must_run('rm', '-rf', $data, $state);
    $cluster->must_run('cp', '-a', $kept, $data);
    $cluster->must_run('cp', '-a', "$kept.pg_ha", $state);
    $cluster->write_node_settings('london', wal_log_hints => 'off');
}, @clones);
cmp_ok($found{cloning} // 0, '>=', 1, 'clones were interrupted');
$cluster->start('london');
$cluster->ledger->verify($cluster->wait_home('london'));
done_testing();
