# SPDX-License-Identifier: PostgreSQL
#
# A member's WAL is damaged while the member is down. It notices that at its start, and its vote does not elect a
# candidate that lacks what it had acknowledged.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use PgHaNegative;
use PgHaSafety;
use PgHaScenes;
use PgHaShortForm qw(end_short_form);
use PgHaWal qw(commit_rows flip_byte own_reason rows_on segment_at wait_flushed);
use Test::More;

my $settings = "pg_ha.lease_duration = '1s'\nbgwriter_lru_maxpages = 0\ncheckpoint_timeout = '1h'\n";
my ($cause) = PgHaManual::code_of('docs/damaged-wal.md', 'No primary because of damaged WAL', qr/ on db3/);
my ($dry_run, $force) = map { $_->{text} } PgHaManual::commands_of('docs/failover.md', 'Forced failover');

# Rome alone acknowledges some commits, and loses them. The primary stays down.
sub lose_second_copy {
    my ($cluster, $ledger) = @_;
    commit_rows($cluster, 'london', 10);
    wait_flushed($cluster, 'london', qw(paris rome));
    $cluster->keep_standbys('london');
    $cluster->hold_stream('london', 'paris');
    my $place = commit_rows($cluster, 'london', 10);
    $ledger->wait(50, 'that paris lacks') if $ledger;
    $cluster->power_off;
    flip_byte($cluster, 'rome', $place);
    $cluster->start($_) for qw(paris rome);
    return;
}

my $cluster = PgHaCluster->new(settings => $settings);
$cluster->start_all;

# Runs a command of the manual at a terminal, with that input. Returns its exit status and its output.
sub type {
    my ($command, $input) = @_;
    my $line = $command =~ s/ +#.*//r . " -d '" . PgHaCtl->new($cluster)->conninfo(qw(paris rome)) . "'";
    local @ENV{qw(PATH SHELL PGCONNECT_TIMEOUT)} = ("$cluster->{bindir}:$ENV{PATH}", '/bin/sh', 30);
    my $script = 'printf %s "$1" | script -qec "$0" /dev/null';
    return (PgHaCluster::run_command(120, 'sh', '-c', $script, $line, $input // ''))[ 0, 1 ];
}

subtest 'the only standby with a commit loses it, and the primary is down' => sub {
    lose_second_copy($cluster);
    $cluster->poll($_, 'SELECT failover_reason FROM ha_cluster', qr/no primary: damaged WAL on rome/,
        "$_ names the cause", 20) for qw(paris rome);
    $cluster->until_true(30, 'a forced failover is offered',
        sub { ($cluster->try_sql('paris', 'SELECT ha_failover()'))[2] =~ /without risking data loss/ });
    my $reported = $cause =~ s/db3/rome/r;
    like((type('pg_hactl status'))[1], qr/\Q$reported\E/, 'the status reports what the manual quotes');
    is(promoted_within($cluster, 3, qw(paris rome)), undef, 'no standby is elected');
    $cluster->start('london');
    safety(is(rows_on($cluster, $cluster->wait_whole(120)), 20, 'the old primary brings every row back'));
    $cluster->poll_rows('rome', 'SELECT count(*) FROM acked', 20, 'and rome has them again');
};
end_short_form();

subtest 'the primary crashes, and its WAL is damaged' => sub {
    my $old = $cluster->wait_whole;
    my $place = commit_rows($cluster, $old, 10);
    $cluster->kill_everything($old);
    flip_byte($cluster, $old, $place);
    my $new = $cluster->wait_primary;
    my $log = $cluster->log_size($old);
    $cluster->launch($old);
    $cluster->wait_log($old, qr/pg_ha_rejoin: done: re-cloned/,
        'it is re-cloned, since its data files may be newer than its WAL', $log, 120);
    $cluster->poll_rows($old, 'SELECT count(*) FROM acked', 30, 'and has every row');
};

subtest 'a segment of a standby is truncated' => sub {
    my $primary = $cluster->wait_whole(120);
    my ($standby) = grep { $_ ne $primary } $cluster->names;
    my $place = commit_rows($cluster, $primary, 10);
    wait_flushed($cluster, $primary, $standby);
    $cluster->kill_everything($standby);
    my $path = $cluster->data($standby) . "/pg_wal/$place->{file}";
    my $size = -s $path;
    truncate $path, $place->{offset} or die "$path: $!\n";
    $cluster->launch($standby);
    $cluster->poll_rows($standby, 'SELECT count(*) FROM acked', 40, 'it streams and replays the rest');
    is(-s $path, $size, 'and the segment has its size again');
};

subtest 'the first segment of a timeline is damaged before the fork' => sub {
    my $old = $cluster->wait_whole(120);
    my $place = commit_rows($cluster, $old, 10);
    $cluster->switch_over($old);
    my $new = $cluster->wait_whole(120);
    my ($standby) = grep { $_ ne $old && $_ ne $new } $cluster->names;
    my $after = commit_rows($cluster, $new, 10);
    is(substr($after->{file}, 8), substr($place->{file}, 8), 'both timelines have that segment');
    wait_flushed($cluster, $new, $standby);
    $cluster->kill_everything($standby);
    flip_byte($cluster, $standby, { %$place, file => $after->{file} });
    $cluster->launch($standby);
    $cluster->poll_rows($standby, 'SELECT count(*) FROM acked', 60,
        'the standby starts, and streams that segment again');
    ok(-e $cluster->data($standby) . "/pg_wal/$after->{file}.damaged", 'the damaged file is kept');
};

subtest 'a standby cannot read its checkpoint' => sub {
    my $primary = $cluster->wait_whole(120);
    my ($standby) = grep { $_ ne $primary } $cluster->names;
    $cluster->sql($primary, 'CHECKPOINT');
    commit_rows($cluster, $primary, 10);
    $cluster->poll_rows($standby, 'SELECT count(*) FROM acked', 70, "$standby has replayed the checkpoint");
    $cluster->sql($standby, 'CHECKPOINT');
    my $checkpoint = $cluster->sql($standby, 'SELECT checkpoint_lsn FROM pg_control_checkpoint()');
    $cluster->stop($standby);
    flip_byte($cluster, $standby, segment_at($cluster, $primary, $checkpoint));
    $cluster->launch($standby);
    $cluster->poll_rows($standby, 'SELECT count(*) FROM acked', 70, 'it streams the checkpoint, and opens');
};

subtest 'the only standby with a commit loses it, and the primary is permanently lost' => sub {
    my $primary = $cluster->wait_whole(120);
    $cluster->switch_over($primary, 'london') if $primary ne 'london';
    $cluster->wait_whole(120);
    lose_second_copy($cluster);
    $cluster->poll($_, 'SELECT failover_reason FROM ha_cluster', qr/damaged WAL on rome/, "$_ names the cause")
        for qw(paris rome);
    my ($status, $output);
    $cluster->until_true(60, 'the dry run succeeds', sub { ($status, $output) = type($dry_run); $status == 0 });
    like($output, qr/possible data loss/, 'the dry run names the risk');
    my ($chosen) = $output =~ /makes (\w+) the primary/;
    ($status, $output) = type($force, "$chosen\n");
    is($status, 0, "$chosen is forced") or $cluster->give_up($output);
    $cluster->wait_primary($chosen);
    safety(is(rows_on($cluster, $chosen), 80, 'it has each row before the damage'));
    commit_rows($cluster, $chosen, 10);
    $cluster->poll_rows($_, 'SELECT count(*) FROM acked', 90, "$_ has the new rows", 120) for qw(paris rome);
};
$cluster->end;

# The only voter needs no election, and would write other WAL in the place of what its standby has.
subtest 'the primary of two servers' => sub {
    $cluster = PgHaCluster->new(nodes => [qw(london paris)], settings => $settings);
    $cluster->start_first;
    $cluster->clone('paris', 'london');
    $cluster->start('paris');
    $cluster->poll('london', 'SELECT write_quorum FROM ha_cluster', 2, 'commits wait for paris');
    commit_rows($cluster, 'london', 10);
    $cluster->kill_everything('london');
    $cluster->start('london');
    is($cluster->sql('london', 'SELECT pg_is_in_recovery()'), 'f', 'with sound WAL it opens after a crash');
    $cluster->poll('london', 'SELECT ha_is_primary()', 't', 'as the primary');
    $cluster->wait_standby_of('paris', 'london');
    my $place = commit_rows($cluster, 'london', 10);
    wait_flushed($cluster, 'london', 'paris');
    $cluster->kill_everything('london');
    flip_byte($cluster, 'london', $place);
    $cluster->start('london');
    is($cluster->sql('london', 'SELECT pg_is_in_recovery()'), 't', 'with damaged WAL it stays read-only');
    $cluster->poll('london', own_reason(), qr/damaged WAL on london/, 'and names the cause');
    my ($statement) = $force =~ /# SQL: (.*)/;
    $cluster->until_true(60, 'paris is forced', sub { ($cluster->try_sql('paris', $statement, 90))[0] == 0 });
    safety(is(rows_on($cluster, 'paris'), 20, 'the standby has every row'));
    $cluster->end;
};

negative_control(
    without => 'damage_ignored',
    finds => 'lost',
    settings => $settings,
    scenario => sub {
        my ($control, $ledger) = @_;
        $ledger->stop;
        $control->sql('london', 'CREATE TABLE acked (id bigserial)');
        wait_flushed($control, 'london', qw(paris rome));
        $ledger->start;
        lose_second_copy($control, $ledger);
        return $control->wait_primary(qw(paris rome));
    },
);
done_testing();
