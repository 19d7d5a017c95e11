# SPDX-License-Identifier: PostgreSQL
#
# The answer to a COMMIT is lost with its primary.  ha_transaction_outcome() tells what became of it, and that stays true on every later
# primary.  With ha_wait_for() whoever reads on a standby sees what he wrote.  Clients that go by both: clients.pl.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaSafety;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaCluster->new(limit => 400, settings => "pg_ha.min_sync_standbys = 1\n");    # no primary acknowledges alone
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE payment (id int, at text)');

sub session { my $node = $cluster->node($_[0]); return PgHaSession->new($cluster, "host=$node->{host} port=$node->{port} user=postgres") }
sub outcome { return $cluster->sql($_[0], "SELECT ha_transaction_outcome('$_[1]')") }
sub ask { return join '', ($cluster->try_sql($_[0], "SELECT ha_transaction_outcome('$_[1]')", $_[2]))[ 1, 2 ] }
sub senders { return map { $cluster->outer_pid($_, $_[0]) } split /\n/, $cluster->sql($_[0], 'SELECT pid FROM pg_stat_replication') }

# -- on a primary that lives
my $client = session('london');
my $committed = $client->ask('BEGIN; SAVEPOINT inner_one; SELECT ha_transaction_token()');
is(outcome('london', $committed), 'in progress', 'a transaction that runs');
$client->ask('COMMIT');
is(outcome('london', $committed), 'committed', 'one that has committed');
my $aborted = $client->ask('BEGIN; SELECT ha_transaction_token()');
$client->ask('ROLLBACK');
is(outcome('london', $aborted), 'aborted', 'one that was rolled back');
$cluster->poll('paris', "SELECT count(*) FROM pg_extension WHERE extname = 'pg_ha'", '1', 'the standby has the extension');
my (undef, undef, $refusal) = $cluster->try_sql('paris', "SELECT ha_transaction_outcome('$committed')");
like($refusal, qr/25006.*only the primary can report.*HINT:.*london/s, 'a standby names the primary');

# -- reading it on a standby
my $reader = session('paris');
my $reading = $reader->ask('SELECT pg_backend_pid()');
$cluster->sql('paris', 'SELECT pg_wal_replay_pause()');
my $written = $client->ask('BEGIN; INSERT INTO payment VALUES (0, \'london\'); SELECT ha_transaction_token()');
$client->ask('COMMIT');
like($reader->ask("CALL ha_wait_for('$written', '100 ms')"), qr/HA012.*does not have the transaction yet/s, 'a standby that is behind says so');
$reader->ask('BEGIN');
safety(is($reader->ask('SELECT count(*) FROM payment'), '0', 'it does not show the row'));
$reader->begin("CALL ha_wait_for('$written', '1 min')");
$cluster->poll('paris', "SELECT wait_event_type, backend_xmin IS NULL FROM pg_stat_activity WHERE pid = $reading", 'Extension|t',
    'who waits holds no snapshot, which replay might wait for');
$cluster->sql('paris', 'SELECT pg_wal_replay_resume()');
is($reader->answer(60), '', 'the wait ends with the replay');
safety(is($reader->ask('SELECT count(*) FROM payment'), '1', 'and the row is there'));
$reader->ask('COMMIT');
like($reader->ask("BEGIN ISOLATION LEVEL REPEATABLE READ; CALL ha_wait_for('$written')"), qr/25001.*Call ha_wait_for.. before the transaction begins/s,
    'in vain where a transaction sees nothing new');
$reader->ask('ROLLBACK');
is($client->ask("CALL ha_wait_for('$written')"), '', 'the primary has it anyway');
like($client->ask($_), qr/22004.*Call ha_transaction_token/s, "an error, and no crash: $_") for 'CALL ha_wait_for(NULL)', "CALL ha_wait_for('$written', NULL)";
$client->ask('CREATE FUNCTION pg_temp.wait_within(token text) RETURNS text LANGUAGE plpgsql AS '
        . q{$$ BEGIN CALL ha_wait_for(token); RETURN 'waited'; EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$});
is($client->ask("SELECT pg_temp.wait_within('$written')"), '25001', 'a query cannot wait: it holds a snapshot');
is($client->ask('SELECT count(*) FROM payment'), '1', 'and the session goes on');

# -- committed by the quorum, but the client was not told
my @senders = senders('london');
my $backend = $client->ask('SELECT pg_backend_pid()');
my $untold = $client->ask('BEGIN; INSERT INTO payment VALUES (-1, \'london\'); SELECT ha_transaction_token()');
kill 'STOP', @senders;
$client->begin('COMMIT');
$cluster->poll('london', "SELECT wait_event FROM pg_stat_activity WHERE pid = $backend", 'SyncRep', 'its COMMIT waits for the standbys');
is(outcome('london', $untold), 'in progress', 'a COMMIT that waits for the quorum is not called committed');
kill 'STOP', $cluster->outer_pid($backend, 'london');
kill 'CONT', @senders;
$cluster->poll('london', 'SELECT bool_and(flush_lsn >= pg_current_wal_flush_lsn()) FROM pg_stat_replication', 't', 'the standbys have it');

# -- a number that no standby has heard of, and that the next primary gives to others
kill 'STOP', senders('london');    # which may be others by now: a standby makes a stream that hangs anew
my $unheard = session('london')->ask('BEGIN; INSERT INTO payment VALUES (-2, \'london\'); SELECT ha_transaction_token()');
$cluster->kill_everything('london');
my $primary = $cluster->wait_primary('paris', 'rome');
my $number = hex((split /-/, $unheard)[2]);
$cluster->until_true(60, 'the new primary has given the number to another transaction',
    sub { $cluster->sql($primary, 'SELECT pg_current_xact_id()') > $number });
is($cluster->sql($primary, "SELECT pg_xact_status('$number')"), 'committed', 'by its number alone it would be taken for committed');
is(outcome($primary, $unheard), 'aborted', 'by its token it is not');
is(outcome($primary, $untold), 'committed', 'the one whose answer was lost is committed');
is(outcome($primary, $committed), 'committed', 'so is the one before');
is(outcome($primary, $aborted), 'aborted', 'and that which was rolled back is not');
my ($standby) = grep { $_ ne $primary && $_ ne 'london' } $cluster->names;
like(session($standby)->ask("CALL ha_wait_for('$unheard')"), qr/HA011.*no longer part of this cluster's history/s, 'a standby does not wait for what is lost');
is(session($standby)->ask("CALL ha_wait_for('$untold')"), '', 'but for what is not');
safety(is($cluster->sql($primary, 'SELECT string_agg(id::text, \' \') FROM payment'), '0 -1', 'the rows say the same'));
end_short_form();
$cluster->start('london');

# -- the next primary does not have the COMMIT, and dies before anybody else has its WAL
# Once that server has come home: the primary, its successor, and one that votes and is not elected while another can lead.
sub succession {
    my $first = $cluster->wait_home($_[0]);
    my ($second, $last) = grep { $_ ne $first } $cluster->names;
    for my $name ($cluster->names) {
        $cluster->write_node_settings($name, 'pg_ha.failover_priority' => $name eq $last ? 0 : 100);
        kill 'HUP', $cluster->postmaster($name);
    }
    $cluster->poll($first, 'SELECT string_agg(name, \' \') FROM ha_members WHERE priority = 0', $last, "$last is not to be elected");
    $cluster->poll($first, q{SELECT array_length(string_to_array(sync_set, ','), 1) FROM ha_cluster}, 3, 'all three count');
    return ($first, $second, $last);
}
my ($first, $second, $last) = succession('london');
$client = session($first);
$backend = $client->ask('SELECT pg_backend_pid()');
my $token = $client->ask('BEGIN; INSERT INTO payment VALUES (17); SELECT ha_transaction_token()');
my @receivers = map { $cluster->process($_, 'walreceiver') } $second, $last;
kill 'STOP', @receivers;
$client->begin('COMMIT');
$cluster->poll($first, "SELECT wait_event FROM pg_stat_activity WHERE pid = $backend", 'SyncRep', "the COMMIT is flushed in $first only");
my $startup = $cluster->process($last, 'startup');
kill 'STOP', $startup;    # it gets no WAL from the next primary
$cluster->kill_everything($first);
kill $_, @receivers for qw(TERM CONT);    # they do not read what had arrived
$cluster->poll($second, 'SELECT ha_is_primary()', 't', "$second is elected with the vote of $last");
unlike(ask($second, $token, 3), qr/^(aborted|committed)/, "alone, $second does not answer");
$cluster->kill_everything($second);
kill 'CONT', $startup;
$cluster->start($first);
is(ask($cluster->wait_primary($first, $last), $token), 'committed', "$first has come back, with the COMMIT");
$cluster->start($second);

# -- a server is forced to lead before it has reached the timeline that it followed
($first, $second, $last) = succession($second);
$cluster->sql($first, 'CREATE TABLE filler (t text)');
my $timeline = $cluster->sql($first, 'SELECT timeline FROM ha_members WHERE is_self');
my $receiver = $cluster->process($last, 'walreceiver');
kill 'STOP', $receiver;
$cluster->sql($first, "INSERT INTO filler SELECT repeat('x', 1000) FROM generate_series(1, 60000)", 120);
$client = session($first);
$token = $client->ask('BEGIN; INSERT INTO payment VALUES (17); SELECT ha_transaction_token()');
$client->ask('ROLLBACK');
$cluster->sql($first, 'INSERT INTO payment VALUES (1)');
$cluster->kill_everything($first);
kill $_, $receiver for qw(TERM CONT);
$cluster->until_true(60, "$last has the history of $second",
    sub { grep { -s && hex(m{(\w+)\.history$} ? $1 : 0) > $timeline } glob $cluster->data($last) . '/pg_wal/*.history' });
$cluster->kill_everything($second);
$cluster->until_true(60, "$last is forced to lead", sub { ($cluster->try_sql($last, 'SELECT ha_failover(accept_data_loss => true)'))[0] == 0 });
$number = hex((split /-/, $token)[2]);
$cluster->until_true(60, "$last has given the number to another transaction", sub { $cluster->sql($last, 'SELECT pg_current_xact_id()') > $number });
is(ask($last, $token), 'aborted', "$last does not take another transaction for this one");
done_testing();
