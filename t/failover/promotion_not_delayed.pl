# SPDX-License-Identifier: PostgreSQL
#
# What PostgreSQL would wait for delays neither commits nor a failover: reports on the standbys, a checkpointer that
# flushes files to a slow disk, one that waits for archive_cleanup_command, clients that do not respond.  Here each takes for ever.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaSession;
use PgHaWire qw(simple);
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "max_standby_streaming_delay = -1\nhot_standby_feedback = off\n"
    . "authentication_timeout = '10min'\npg_ha.min_sync_standbys = 0\n");
my $archive_hangs = $cluster->dir . '/archive_hangs';
$cluster->{settings} .= "archive_cleanup_command = 'while test -e $archive_hangs; do sleep 0.1; done'\n";
$cluster->start_all;
my $ledger = $cluster->ledger;
my $checkpointer_waits = q{SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'checkpointer'};

# -- the primary's checkpointer stands still, so it reads no settings, and both standbys are lost: commits go on
$ledger->start;
$ledger->wait(50, 'all three run');
$cluster->poll('london', $checkpointer_waits, 'CheckpointerMain', 'no checkpoint runs');
my $checkpointer = $cluster->process('london', 'checkpointer');
kill 'STOP', $checkpointer;
my @receivers = map { $cluster->process($_, 'walreceiver') } qw(paris rome);
kill 'STOP', @receivers;
$ledger->wait(50, 'both standbys are lost');
$cluster->poll('london', 'SELECT sync_set, write_quorum FROM ha_cluster', 'london|1', 'the primary counts alone');

# -- the standbys come back: no commit goes without one, though the checkpointer has not heard of it
sub needs_one {
    my ($what) = @_;
    kill 'STOP', @receivers;
    my ($status) = $cluster->try_sql('london', 'INSERT INTO ledger SELECT coalesce(min(id), 0) - 1, 0 FROM ledger', 1);
    kill 'CONT', @receivers;
    is($status, 124, $what);
}
kill 'CONT', @receivers;
$cluster->poll('london', 'SELECT write_quorum FROM ha_cluster', '2', 'a standby counts again');
needs_one('a commit waits for a standby');
kill 'CONT', $checkpointer;
$cluster->sql('london', 'CHECKPOINT');
$cluster->poll('london', 'SELECT write_quorum FROM ha_cluster', '2', 'still');
needs_one('also when the checkpointer has read its settings at last');
$ledger->wait(50, 'all are back');
$ledger->stop;

# -- the primary dies while reports keep replay waiting on both standbys: the new primary cancels its own
my $old = $cluster->wait_whole;
my @standbys = grep { $_ ne $old } $cluster->names;
$cluster->sql($old, $_) for 'CREATE TABLE kept (id int)', 'INSERT INTO kept SELECT generate_series(1, 1000)';
$cluster->poll_rows($_, 'SELECT count(*) FROM kept', '1000', "$_ has the rows") for @standbys;
my %report;
for my $name (@standbys) {
    $report{$name} = PgHaSession->new($cluster, 'port=' . $cluster->node($name)->{port} . ' user=postgres');
    is($report{$name}->ask('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM kept'), '1000', "a report runs on $name");
    $report{$name}->begin('SELECT pg_sleep(300)');
}
$cluster->sql($old, $_) for 'DELETE FROM kept WHERE id <= 900', 'VACUUM kept', 'INSERT INTO kept VALUES (2000)';
$cluster->poll($_, 'SELECT pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn()', 't', "$_ waits for its report") for @standbys;
my %log = map { $_ => $cluster->log_size($_) } @standbys;
$cluster->kill_everything($old);
my $new = $cluster->wait_primary(@standbys);
my ($other) = grep { $_ ne $new } @standbys;
safety(is($cluster->sql($new, 'SELECT count(*) FROM kept'), 101, "$new is open for writes, with all rows"));
like($report{$new}->answer, qr/conflict with recovery/, "the report on $new has ended with the error that PostgreSQL has for that");
like($cluster->log_text($new, $log{$new}), qr{canceling the queries on this server}, '... and the log says why');
is($report{$other}->answer(0.1), undef, "the one on $other goes on");
$cluster->sql($other, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'});
$_->end for values %report;
$cluster->start($old);
$cluster->wait_home($old);

# -- the primary dies while the checkpointers of both standbys wait for archive_cleanup_command
$old = $cluster->wait_whole;
@standbys = grep { $_ ne $old } $cluster->names;
$ledger->start;
$ledger->wait(50, "on $old");
PgHaCluster::write_file($archive_hangs, '');
$cluster->sql($old, 'CHECKPOINT');
my $end = $cluster->sql($old, 'SELECT pg_current_wal_lsn()');
for my $name (@standbys) {
    $cluster->poll($name, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$name has replayed the checkpoint");
    $cluster->try_sql($name, 'CHECKPOINT', 1);
    $cluster->poll($name, $checkpointer_waits, 'ArchiveCleanupCommand', "the checkpointer of $name waits for the archive");
}

# From PostgreSQL 19 on the promotion itself waits until every process has heard of it. A backend does not hear while its
# client reads no rows, or sends no password.
my @silent;
for my $name (@standbys) {
    my ($port, $rules) = ($cluster->node($name)->{port}, $cluster->data($name) . '/pg_hba.conf');
    PgHaCluster::write_file($rules, "host all silent all password\n" . PgHaCluster::read_file($rules));
    $cluster->sql($name, 'SELECT pg_reload_conf()');
    $cluster->until_true(60, "$name asks for a password",
        sub { push @silent, PgHaWire->new($port, user => 'silent'); $silent[-1]->login eq 'authentication 3' });
    push @silent, PgHaWire->new($port)->put(simple(q{SELECT repeat('x', 1000000) FROM generate_series(1, 1000)}));
    $cluster->poll($name, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'ClientWrite'}, 1, "$name cannot send");
}
$cluster->kill_everything($old);
my $waits_itself = PgHaCluster::major() >= 19;
if ($waits_itself) { unlink $archive_hangs or die "unlink: $!"; }
$new = $cluster->wait_primary(@standbys);
if (!$waits_itself) {
    $ledger->wait(50, "on $new, whose checkpointer still waits");
    ($other) = grep { $_ ne $new } @standbys;
    my $receiver = $cluster->process($other, 'walreceiver');
    kill 'STOP', $receiver;
    $ledger->wait(50, "$other is lost, too");
    kill 'CONT', $receiver;
    is($cluster->sql($new, $checkpointer_waits), 'ArchiveCleanupCommand', 'it does');
    unlink $archive_hangs or die "unlink: $!";
}
$ledger->verify($new);
done_testing();
