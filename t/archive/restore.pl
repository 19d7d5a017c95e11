# SPDX-License-Identifier: PostgreSQL
#
# A base backup from before failovers, switchovers and forced failovers, restored with PostgreSQL's defaults, has every acknowledged row.
# An archive that is slow, refuses files or has a stranger's timelines holds up no failover.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaLedger;
use Test::More;

my $cluster = PgHaCluster->new(limit => 480);
my $archive = PgHaArchive->new($cluster);
$cluster->{settings} .= $archive->settings;
$archive->takes(0.1);
$cluster->start_all;
my $ledger = PgHaLedger->new($cluster);
$archive->backup('london');
my $primary = 'london';
sub others { return grep { $_ ne $primary } $cluster->names; }
sub term { return $cluster->sql($primary, 'SELECT term FROM ha_cluster'); }

# Some segments, so that the archiver has something to do.
sub write_on {
    my ($what) = @_;
    for (1 .. 2) {
        $ledger->wait(30, $what, $primary);
        $cluster->try_sql($primary, 'SELECT pg_switch_wal()');
    }
}
sub fail_over {
    my ($what) = @_;
    my $old = $primary;
    $cluster->kill_everything($old);
    $primary = $cluster->wait_primary(others());
    write_on($what);
    is($cluster->sql($primary, 'SELECT voters FROM ha_cluster'), 3, "$what: everybody has kept the vote");
    is($cluster->sql($primary, "SELECT count(*) FROM ha_events WHERE reason LIKE '%manual%'"), 0, 'nobody was taken for promoted by hand');
    $cluster->start($old);
    $primary = $cluster->wait_whole(120);
}

# A manager worker looks into the archive when it starts.
sub look_again {
    my ($name) = @_;
    my $old = $cluster->process($name, 'pg_ha manager');
    kill 'TERM', $old;
    $cluster->until_true(60, "another manager worker of $name has looked", sub {
        my $query = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_ha manager' AND pid <> $old AND wait_event = 'Extension'";
        return ($cluster->try_sql($name, $query))[1] eq '1';
    });
}

# -- a copy of the cluster was restored for a test elsewhere, and archives into the same place: it has the number that the next primary's timeline
# would get.  Everybody hears that, though restore_command is slow, and a standby can be started.
$ledger->start;
write_on('before anything');
$archive->answer_after(0.3);
my $stranger = term() + 1;
$archive->add_stranger($stranger, 1);
my ($standby) = others();
$cluster->stop($standby);
$cluster->start($standby);
$cluster->wait_standby_of($standby, $primary);
for my $name ($cluster->names) {
    look_again($name);
    $cluster->poll($name, "SELECT count(*) FROM ha_events WHERE reason LIKE '%archive has%timeline $stranger%'", qr/^[1-9]/,
        "$name tells that somebody has timeline $stranger");
}
fail_over('a number that is known to be taken');
my $timeline = term();
cmp_ok($timeline, '>', $stranger, 'the next primary has taken a later number');
$cluster->until_true(60, "the history of timeline $timeline is archived", sub { $archive->has($archive->history($timeline)) });
pass('and its history is in the archive');
$archive->answer_after(0);

# -- switchovers and failovers by turns
for my $round (1 .. 2) {
    $cluster->switch_over($primary);
    $primary = $cluster->wait_primary(others());
    write_on("after switchover $round");
    $primary = $cluster->wait_whole(120);
    fail_over("a failover after switchover $round");
}

# -- an operator forces a failover, where nothing is missing.  It skips some numbers, and restore_command takes a second for each question.
sub force {
    my ($name) = @_;
    $cluster->start($name);
    $cluster->until_true(90, "$name is made the primary",
        sub { ($cluster->try_sql($name, 'SELECT ha_failover(accept_data_loss => true)', 90))[0] == 0 });
    is($cluster->sql($name, 'SELECT ha_is_primary()'), 't', "ha_failover() has made $name the primary");
    $primary = $name;
}
$ledger->stop;
my $end = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
my ($survivor) = others();
$cluster->poll($survivor, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$survivor has everything");
$timeline = term();
$cluster->power_off;
$archive->answer_after(1);
force($survivor);
cmp_ok(term(), '>', $timeline + 14, 'on a timeline far above the last');
$archive->answer_after(0);
$ledger->start($survivor);
write_on('after a forced failover');
$ledger->stop;

# -- the backup is restored
sub wait_all_numbers {
    my $last = term();
    $cluster->until_true(90, 'all numbers are in the archive', sub { $archive->timelines == $last - 1 });
}
$archive->takes(0);
$archive->wait_for($primary);
wait_all_numbers();
$archive->restore('milan');
$ledger->verify('milan');
$cluster->stop('milan');

# -- the archive takes nothing, and the next one that is forced does not live to see the end of that.  Nobody can ask the archive what it has, so it
# takes the same file again: a server that was killed between copying a file and noting that could go on with no other.
$cluster->start($_) for others();
$cluster->wait_ready($primary, 120);
$archive->wait_for($primary);
$archive->works(0);
$cluster->power_off;
my $again = $archive->command('cmp -s %p ' . $archive->dir . '/%f');
$cluster->write_node_settings($survivor, restore_command => "''", archive_command => $again);
# Four terms get no primary, so the successor has archived WAL of its own by the time it comes to the numbers before them.
my $fifth_try = "'echo >>$cluster->{dir}/tries; test `wc -l <$cluster->{dir}/tries` -gt 4'";
$cluster->write_node_settings($_, restore_command => "''", archive_command => $again, 'pg_ha.promotion_command' => $fifth_try) for others();
force($survivor);
$cluster->start($_) for others();
$cluster->wait_ready($primary, 120);
$cluster->poll($_, q{SELECT bytes < 2^20 FROM ha_slots WHERE slot_name = 'pg_ha_archive'}, 't', "$_ knows that the archive lacks no WAL") for others();
$cluster->kill_everything($survivor);
$primary = $cluster->wait_primary(others());
$archive->takes(1);
$archive->works(1);
$cluster->sql($primary, 'SELECT pg_switch_wal()');    # PostgreSQL's archiver looks again
$timeline = term() - 4;
$cluster->until_true(90, "the history of timeline $timeline is archived", sub { $archive->has($archive->history($timeline)) });
$archive->takes(0);
wait_all_numbers();
pass("$primary has archived what $survivor had not");

# -- a stranger has taken the next number, and nobody has seen that yet.  This history cannot be archived, but the failover is as quick as ever.
$cluster->start($survivor);
$primary = $cluster->wait_whole(120);
$archive->answer_after(0.3);
for my $name ($cluster->names) {
    $cluster->write_node_settings($name);
    $cluster->sql($name, 'SELECT pg_reload_conf()');
}
$ledger->start;
write_on('before the last failover');
$archive->add_stranger(term() + 1, 1);
fail_over('a number that is taken');
$ledger->verify($primary);
$cluster->end;

# -- a server that has the library, but is in no cluster, was restored while its archive had a later timeline of somebody else.  It archives its own
# history, and nothing under the other's number: many an archive_command would replace the file.
$cluster = PgHaCluster->new(nodes => ['london']);
$archive = PgHaArchive->new($cluster);
my $directory = $archive->dir;
$cluster->{settings} .= "archive_mode = on\narchive_command = 'cp %p $directory/%f'\nrecovery_target_timeline = 'current'\n";
$cluster->init('london');
$archive->add_stranger(2, 1);
PgHaCluster::write_file($cluster->data('london') . '/recovery.signal', '');
$cluster->write_node_settings('london', restore_command => "'cp $directory/%f %p'");
$cluster->start('london');
$cluster->poll('london', 'SELECT pg_is_in_recovery()', 'f', 'it has left recovery');
$archive->wait_for('london');
ok($archive->has($archive->history(3)), 'its own timeline is the third');

# As one does after a restore.
$cluster->write_node_settings('london');
$cluster->sql('london', 'SELECT pg_reload_conf()');
$cluster->poll('london', 'SHOW restore_command', '', 'restore_command is gone');
look_again('london');
$archive->wait_for('london') for 1 .. 2;
open my $file, '<', "$directory/" . $archive->history(2) or die $!;
like(<$file>, qr{^1\t0/2000100\t}, 'the history of the other timeline is as it was');
done_testing();
