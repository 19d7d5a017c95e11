# SPDX-License-Identifier: PostgreSQL
#
# Commits wait for standbys that do not answer, and everything is tried to have them answered all the same.  Nobody is told, and
# nobody sees, what the quorum does not have.  PostgreSQL alone, and a module without these mechanisms, show that the same means work there.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaLedger;
use PgHaNegative;
use PgHaSafety;
use PgHaSession;
use Test::More;
use Time::HiRes qw(time sleep);

# Or the primary gives up standbys that are silent for 2 s, and acknowledges alone.
my $settings = "pg_ha.min_sync_standbys = 1\n";
my $cluster = PgHaCluster->new(limit => 400, files => [qw(fence_module.so late_write_module.so)], settings => "${settings}max_prepared_transactions = 10\n");
my ($module, $late_module) = map { $cluster->dir . "/$_" } qw(fence_module.so late_write_module.so);
$cluster->{settings} .= "shared_preload_libraries = '$late_module, pg_ha'\n";    # its callback runs after ours
my $of_ledger = q{FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'ledger'};

sub session {
    my ($name) = @_;
    my $session = PgHaSession->new($cluster, 'port=' . $cluster->node($name)->{port} . ' user=postgres');
    $session->{backend} = $session->ask('SELECT pg_backend_pid()');
    return $session;
}

# Answers the processes that have to go on in the end.
sub silence_standbys {
    my ($cluster, $primary) = @_;
    my @walreceivers = map { $cluster->process($_, 'walreceiver') } grep { $_ ne $primary } $cluster->names;
    kill('STOP', @walreceivers) == 2 or die "cannot stop the walreceivers: $!";
    return @walreceivers;
}

# What happens meanwhile only london has, and it dies with that.  Answers the next primary.
sub die_unheard {
    my ($cluster, $meanwhile) = @_;
    my @silent = silence_standbys($cluster, 'london');
    $meanwhile->();
    $cluster->kill_everything('london');
    kill $_, @silent for qw(TERM CONT);    # they do not read what had arrived
    return $cluster->wait_primary(qw(paris rome));
}

sub interrupt_commits {
    my ($cluster) = @_;
    my $interrupted = 0;
    $cluster->until_true(60, 'commits were interrupted while they waited', sub {
        for my $function (qw(pg_cancel_backend pg_terminate_backend)) {
            $interrupted += $cluster->sql('london', "SELECT count(*) FILTER (WHERE $function(pid)) $of_ledger");
        }
        return $interrupted > 30;
    });
}

# This statement waits, is interrupted, and its client is not answered.  Without a function the client cancels it by itself.
sub interrupt {
    my ($session, $statement, $function) = @_;
    $session->begin($statement);
    $cluster->poll('london', "SELECT wait_event FROM pg_stat_activity WHERE pid = $session->{backend}", 'SyncRep', "$statement waits");
    if ($function) { $cluster->sql('london', "SELECT $function($session->{backend})"); }
    else { kill 'INT', $session->{pid}; }
    like($session->answer // 'nothing', qr/server closed the connection/, 'and is not answered after ' . ($function // 'its client has cancelled it'));
    $session->leave;
}

# The list of standbys in a file, emptied or changed.
my @files = map { '/' . $_ } qw(postgresql.auto.conf postgresql.conf);
sub edit {
    my ($file, $value) = @_;
    my $path = $cluster->data('london') . $file;
    my $size = $cluster->log_size('london');
    my $before = PgHaCluster::read_file($path);
    PgHaCluster::append($path, "synchronous_standby_names = '$value'\n") if defined $value;
    PgHaCluster::write_file($path, $before =~ s/^synchronous_standby_names.*\n//mgr) unless defined $value;
    kill 'HUP', $cluster->postmaster('london');
    return if $file ne $files[0];
    $cluster->wait_log('london', qr/LOG:  invalid value for parameter "synchronous_standby_names"/, 'the file is refused', $size) if $value;
    $cluster->poll('london', q{SELECT count(*) FROM pg_file_settings WHERE name = 'synchronous_standby_names' AND setting <> ''}, '0', 'and mended');
}

$cluster->start_all;
$cluster->sql('london', $_) for 'CREATE EXTENSION pg_walinspect', 'CREATE TABLE late (a int)', 'CREATE UNLOGGED TABLE unlogged (a int)',
    "CREATE FUNCTION fence_empty_standby_names() RETURNS void AS '$module' LANGUAGE C",
    "CREATE FUNCTION fence_record_end(pg_lsn) RETURNS pg_lsn AS '$module' LANGUAGE C STRICT",
    "CREATE FUNCTION late_write(regclass) RETURNS void AS '$late_module' LANGUAGE C";

# -- the length that PREPARE is judged by: every record's end is found, also of those that cross pages and segments
my $from = $cluster->sql('london', 'SELECT pg_current_wal_insert_lsn()');
$cluster->sql('london', q{CREATE TABLE wide AS SELECT repeat(md5(i::text), 60) AS t FROM generate_series(1, 20000) AS i});
$cluster->sql('london', q{BEGIN; INSERT INTO ledger SELECT -i, 0 FROM generate_series(1, 100) AS i; PREPARE TRANSACTION 'first'});
$cluster->sql('london', qq{BEGIN; INSERT INTO wide SELECT 'x'; PREPARE TRANSACTION '$_'}) for qw(second third);
my $ends = $cluster->sql('london', "SELECT count(*), count(*) FILTER (WHERE fence_record_end(start_lsn) <> end_lsn),"
    . " count(*) FILTER (WHERE (start_lsn - '0/0') % 16777216 > (end_lsn - '0/0') % 16777216),"
    . " count(*) FILTER (WHERE record_length > 8192)"
    . " FROM pg_get_wal_records_info('$from', pg_current_wal_flush_lsn()) WHERE resource_manager <> 'XLOG' OR record_type <> 'SWITCH'");
like($ends, qr/^\d{4,}\|0\|[1-9]\d*\|/, "the ends of all records are found (records|wrong|across segments|longer than a page: $ends)");

# -- another extension writes in its own callback before a commit, as Citus does, after the fence has looked
my %writes = map { $_ => session('london') } qw(late unlogged);
$writes{$_}->ask("SELECT late_write('$_')") for keys %writes;
like($writes{late}->ask(q{SELECT 'read'}), qr/^read$/, 'a statement that only reads commits rows of the other extension');
is($cluster->sql('london', 'SELECT count(*) > 1 FROM late'), 't', 'they are there');

# -- what PostgreSQL refuses within a transaction leaves a session that can be ended
my $refused = session('london');
$refused->ask($_) for 'BEGIN', 'SAVEPOINT s';
like($refused->ask(q{COMMIT PREPARED 'second'}), qr/25001/, 'a prepared transaction is not finished within another');
$refused->ask('ROLLBACK TO s');
$refused->begin('SELECT pg_sleep(600)');
$cluster->poll('london', "SELECT wait_event FROM pg_stat_activity WHERE pid = $refused->{backend}", 'PgSleep', 'the session goes on');
$cluster->sql('london', "SELECT pg_terminate_backend($refused->{backend})");
$cluster->poll('london', "SELECT count(*) FROM pg_stat_activity WHERE pid = $refused->{backend}", '0', 'and can be terminated');

# -- the standbys fall silent, and commits are interrupted: nobody is told anything, and nobody sees anything
my $ledger = PgHaLedger->new($cluster, sessions => 4, pipelined => 2);
$ledger->start;
$ledger->wait(100, 'before the standbys fall silent');
my $new = die_unheard($cluster, sub {
    $cluster->poll('london', "SELECT count(*) > 1 $of_ledger", 't', 'commits wait');
    my ($told, $log) = ($ledger->acknowledged, $cluster->log_size('london'));
    my $seen = $cluster->sql('london', 'SELECT count(*) FROM ledger');
    like($writes{unlogged}->ask(q{SELECT 'read'}), qr/^read$/, 'nobody waits for what is not in the WAL');
    interrupt($writes{late}, q{SELECT 'read'}, 'pg_cancel_backend');
    like($cluster->log_text('london', $log), qr/closing the connection instead of answering COMMIT\n.*has not confirmed/, 'the log tells why');
    interrupt_commits($cluster);
    safety(is($ledger->acknowledged, $told, 'no commit was acknowledged'));
    safety(is($cluster->sql('london', 'SELECT count(*) FROM ledger'), $seen, 'nobody sees rows that no standby has'));

    edit($files[0], $_) for '', '*', 'ANY 1 (paris)', 'FIRST 1 (nobody)', undef;
    edit($files[1], '');
    like($cluster->sql('london', 'SHOW synchronous_standby_names'), qr/^ANY 1 \(.*"london"/, 'no process took one of the values');
    is($cluster->sql('london', "SET ${\PgHaCluster::always_parallel()} = on; SELECT count(*) FROM wide"), 20000, 'parallel workers start');

    for my $function (qw(pg_cancel_backend pg_terminate_backend)) {
        my $session = session('london');
        $session->ask(q{BEGIN; INSERT INTO wide SELECT 'x'});
        interrupt($session, "PREPARE TRANSACTION '$function'", $function);
    }
    interrupt(session('london'), $_, 'pg_cancel_backend') for "COMMIT PREPARED 'first'", "ROLLBACK PREPARED 'second'";
    interrupt(session('london'), q{INSERT INTO wide VALUES ('y')});

    # The list is empty, and nothing but the last look is left.
    $log = $cluster->log_size('london');
    my $end = time + 1;
    while (time < $end) { $cluster->sql('london', 'SELECT fence_empty_standby_names()'); sleep 0.02; }
    like($cluster->log_text('london', $log), qr/closing the connection instead of answering COMMIT/, 'commits that nobody holds up are not answered');
    unlike($cluster->log_text('london'), qr/PANIC|terminating any other active/, 'no process fell over it');
    safety(is($ledger->acknowledged, $told, 'no client was told anything'));
});
$ledger->wait(50, "from $new", $new);
is($cluster->sql($new, q{SELECT count(*) FROM pg_prepared_xacts WHERE gid = 'third'}), '1', 'what was prepared before is there');
$ledger->verify($new);

# -- a fast stop ends the sessions that wait, and no standby answers before it is through
$cluster->start('london');
my $stopped = $cluster->wait_home('london');
$ledger->start;
$ledger->wait(50, "from $stopped", $stopped);
my @silent = silence_standbys($cluster, $stopped);
$cluster->poll($stopped, "SELECT count(*) > 1 $of_ledger", 't', 'commits wait again');
my ($told, $log) = ($ledger->acknowledged($stopped), $cluster->log_size($stopped));
$cluster->request_stop($stopped, 'fast');
$cluster->wait_log($stopped, qr/received fast shutdown request/, "$stopped is being stopped", $log);
sleep 0.3;
safety(is($ledger->acknowledged($stopped), $told, 'a fast stop acknowledges none of them'));
kill 'CONT', @silent;
$cluster->until_true(60, "$stopped has stopped", sub { !PgHaCluster::is_running($cluster->postmaster($stopped)) });
my $last = $cluster->wait_primary(grep { $_ ne $stopped } $cluster->names);
$ledger->wait(50, "from $last", $last);
$ledger->verify($last);

# -- PostgreSQL alone answers in each of these cases
$cluster->power_off;
$cluster->write_node_settings($last, shared_preload_libraries => "''");
rmdir for glob $cluster->data($last) . '/pg_replslot/pg_ha_member.*';
$cluster->start($last);
my @means = (
    [ 'an emptied file', sub {
        PgHaCluster::append($cluster->data($last) . $files[0], "synchronous_standby_names = ''\n");
        kill 'HUP', $cluster->postmaster($last);
    } ],
    [ 'an emptied list', sub { $cluster->sql($last, 'SELECT fence_empty_standby_names()'); } ],
    [ 'a cancelled wait', sub { $cluster->sql($last, "SELECT pg_cancel_backend($_[0]{backend})"); } ],
);
for my $means (@means) {
    my ($what, $do) = @$means;
    $cluster->sql($last, $_) for q{ALTER SYSTEM SET synchronous_standby_names = '*'}, 'SELECT pg_reload_conf()';
    $cluster->poll($last, 'SHOW synchronous_standby_names', '*', 'without pg_ha');
    my $session = session($last);
    do { $session->begin(q{INSERT INTO late VALUES (1) RETURNING 'inserted'}) } while defined $session->answer(0.3);    # until the checkpointer has read the list
    $do->($session);
    like($session->answer // '', qr/inserted/, "$what has a commit answered");
    $session->leave;
}
$cluster->end;

# -- without each mechanism
negative_control(
    without => 'last_check_off',    # PostgreSQL answers a cancelled wait as a commit
    finds => 'lost',
    settings => $settings,
    scenario => sub { my ($cluster) = @_; return die_unheard($cluster, sub { interrupt_commits($cluster) }); },
);
negative_control(
    without => 'sync_not_waited,last_check_off',
    finds => 'lost',
    settings => $settings,
    scenario => sub { my ($cluster, $ledger) = @_; return die_unheard($cluster, sub { $ledger->wait(50, 'that only london has') }); },
);

# A vote that shuts the gate keeps an old primary from acknowledging without any clock, so the lease is off in both runs.
negative_control(
    without => 'lease_not_checked,gate_not_shut',
    with => 'lease_not_checked',
    finds => 'lost',
    settings => "pg_ha.lease_duration = '1s'\n",
    scenario => sub {
        my ($cluster) = @_;
        kill 'STOP', $cluster->process('london', 'pg_ha node');
        my $new = $cluster->wait_primary(qw(paris rome));
        sleep 1;    # london's backends go on
        return $new;
    },
);
done_testing();
