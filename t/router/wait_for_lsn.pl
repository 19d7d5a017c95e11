# SPDX-License-Identifier: PostgreSQL
#
# WAIT FOR LSN on each port of a router, in session mode and in a pool, and in a transaction that loses its primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaRouter;
use PgHaSafety;
use PgHaWire qw(extended parse run_prepared simple sync);
use Test::More;

plan(skip_all => 'PostgreSQL 19 and later have WAIT FOR') if PgHaCluster::major() < 19;
my $cluster = PgHaCluster->new(settings => "pg_ha.lease_duration = '3s'\npg_ha.on_lost_transaction = error\n");
$cluster->start_all;
my $primary = $cluster->wait_whole;
my @standbys = grep { $_ ne $primary } $cluster->names;
my $success = 'success; WAIT; ready I';
my $id = 0;

# Commits a row that no standby replays for now. Returns the command that waits for that row, and the query for it.
sub hidden_row {
    for my $standby (@standbys) {
        $cluster->sql($standby, 'SELECT pg_wal_replay_pause()');
        $cluster->poll($standby, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "$standby pauses its WAL replay");
    }
    $cluster->sql($primary, 'INSERT INTO ledger VALUES (' . ++$id . ', 0)');
    my $lsn = $cluster->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    return ("WAIT FOR LSN '$lsn'", "SELECT count(*) FROM ledger WHERE id = $id");
}
sub resume { $cluster->sql($_, 'SELECT pg_wal_replay_resume()') for @_; return; }

sub waits_on {
    my ($member) = @_;
    return $cluster->poll($member, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'WaitForWalReplay'}, 1,
        "a backend of $member waits for WAL");
}

sub reader_on_standby {
    my ($router) = @_;
    my $reader;
    $cluster->until_true(60, 'the read port has a standby',
        sub { ($reader = PgHaWire->new($router->read_port))->member ne $primary });
    return $reader;
}

sub test_read_port {
    my ($router) = @_;
    my $reader = reader_on_standby($router)->must(q{SET app.x = 'a'});
    my $member = $reader->member;
    my ($wait, $count) = hidden_row();
    is($reader->value($count), 0, 'control: without the wait, a read misses the row');
    is($reader->query("$wait WITH (TIMEOUT '10ms')"), 'ERROR 57014; ready I', 'the wait can time out');

    # In a pool, another client then has the backends, so that the next request restores the session first.
    $reader->request(parse('wait', $wait) . sync);
    PgHaWire->new($router->read_port)->must(q{SET app.x = 'b'}) for @standbys;
    $reader->put(run_prepared('wait') . sync);
    waits_on($member);
    $reader->cancel;
    is($reader->answer, 'ERROR 57014; ready I', 'a prepared wait can be cancelled');
    $reader->put(extended($wait) . sync);
    waits_on($member);
    resume($member);
    is($reader->answer, $success, 'the wait ends when the standby has replayed the WAL');
    is($reader->value($count), 1, 'the next read sees the row');

    $cluster->stop($member);
    safety(is($reader->value($count), 1, 'and so does a read after a move, although the other standby lacks the row'));
    is($reader->member, $primary, 'the session is on the primary for that');
    is($reader->query("$wait WITH (NO_THROW)"), 'not in recovery; WAIT; ready I', 'which answers as a primary');
    $cluster->start($member);
    $cluster->wait_standby_of($member, $primary);
    resume(@standbys);
    return;
}

sub test_other_ports {
    my ($router) = @_;
    my ($wait, $count) = hidden_row();
    for my $port (qw(port split_port)) {
        my $client = PgHaWire->new($router->$port)->must('SELECT 1');
        is($client->query($wait), 'ERROR 55000; ready I', "$port: the primary refuses a wait for WAL replay");
        is($client->query("$wait WITH (NO_THROW)"), 'not in recovery; WAIT; ready I', "$port: or says so");
        safety(is($client->value($count), 1, "$port: the next read sees the row"));
        is($client->query("$wait WITH (MODE 'primary_flush')"), $success, "$port: the primary waits for its flush");
    }
    resume(@standbys);
    return;
}

my @options = qw(--split-consistency router);
my %routers = (
    'session mode' => PgHaRouter->new($cluster, split => 1, options => [ @options, qw(--wait-timeout 60) ]),
    'a pool' => PgHaPool->new($cluster, 2, split => 1, options => \@options));
for my $mode (sort keys %routers) {
    subtest "the read port of $mode" => \&test_read_port, $routers{$mode};
    subtest "the other ports of $mode" => \&test_other_ports, $routers{$mode};
}

# The first transaction of each pair has waited, and the second is its control.
my $flush = q{WAIT FOR LSN '0/1' WITH (MODE 'primary_flush')};
my %open;
for my $mode (keys %routers) {
    $open{$mode} = [ map {
        PgHaWire->new($routers{$mode}->port, 'pg_ha.replay_transactions' => 'on')
            ->must('BEGIN', $_, 'INSERT INTO ledger VALUES (' . ++$id . ', 1)')
    } $flush, 'SELECT 1' ];
}
$cluster->wait_whole;
$cluster->kill_everything($primary);
$primary = $cluster->wait_primary(@standbys);
for my $mode (sort keys %open) {
    my ($waited, $control) = @{ $open{$mode} };
    is($waited->query('COMMIT'), 'ERROR 40001; ready I', "$mode: a transaction that has waited is not replayed");
    like($waited->error('D'), qr/WAIT FOR LSN/, "$mode: the error says why");
    is($control->query('COMMIT'), 'COMMIT; ready I', "$mode: control: another one is");
}
safety(is($cluster->sql($primary, 'SELECT count(*) FROM ledger WHERE port = 1'), 2, 'only the controls have rows'));
done_testing();
