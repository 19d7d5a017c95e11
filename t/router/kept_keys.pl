# SPDX-License-Identifier: PostgreSQL
#
# Any client can speak the router's protocol, so the server checks the keys that it is offered for a replay. The control
# for each refusal is the same offer without its defect. The server also checks that a sequence value is not older than
# the replay's locks and reads allow. The control is that another transaction does the same to other rows.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaWire qw(message router_greeting simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], files => ['wrong_clock.so'],
    settings => "pg_ha.key_lifetime = '30min'\npg_ha.on_lost_transaction = error\n");
$cluster->start_first;
$cluster->sql('london', <<'END');
CREATE ROLE app LOGIN;
CREATE ROLE other LOGIN;
CREATE TABLE t (id bigint GENERATED ALWAYS AS IDENTITY (START 1234567890123));
CREATE TABLE tokens (name text, token uuid DEFAULT gen_random_uuid());
CREATE FUNCTION new_token() RETURNS uuid SECURITY DEFINER LANGUAGE sql AS 'SELECT gen_random_uuid()';
GRANT ALL ON t TO app, other;
GRANT SELECT, INSERT (name) ON tokens TO app;
CREATE SEQUENCE cycling CYCLE;
CREATE SEQUENCE unrecorded;
CREATE TABLE account (id int PRIMARY KEY, balance int DEFAULT 0);
CREATE TABLE entry (id serial PRIMARY KEY, account int REFERENCES account);
CREATE TABLE claim (id int PRIMARY KEY);
CREATE TABLE shift (id int, is_open bool DEFAULT true);
CREATE UNIQUE INDEX ON shift (id) WHERE is_open;
CREATE TABLE payment (account int);
CREATE FUNCTION pay() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN UPDATE account SET balance = balance + 1 WHERE id = NEW.account; RETURN NEW; END';
CREATE TRIGGER pay BEFORE INSERT ON payment FOR EACH ROW EXECUTE FUNCTION pay();
CREATE TABLE emptied ();
CREATE TABLE spare ();
INSERT INTO account SELECT generate_series(1, 999);
GRANT ALL ON cycling, unrecorded, account, entry, entry_id_seq, claim, shift, payment, emptied TO app;
GRANT CREATE ON SCHEMA public TO app
END
my $connections = 0;

# Returns the rows of the answer with the detail of any error, and its sealed keys as a list.
sub exchange {
    my ($session, @messages) = @_;
    my ($rows, $keys) = ('', '');
    $session->put(@messages);
    while ((my ($type, $body) = $session->next_message) == 2) {
        return ($rows, $keys) if $type eq 'Z';
        $rows .= $session->describe($type, $body) if $type eq 'D' || $type eq 'E';
        $rows .= ': ' . $session->error('D') if $type eq 'E';
        $keys .= pack 'N/a*', substr $body, 1 if $type eq 'h' && $body =~ /^k/;
    }
    die "the session has ended: $rows\n";
}

# Runs the statement in a new session's transaction, as a replay with these keys. Returns the session, and as above.
sub begin {
    my ($sql, $keys, $user) = @_;
    my $session = PgHaWire->dial($cluster->node('london')->{port});
    exchange($session, router_greeting(pack('x Q> Q> x23', 1, ++$connections),
        user => $user // 'app', 'pg_ha.replay_transactions' => 'keep_keys'));
    exchange($session, message('C', "Ppg_ha attach\0"),
        message('h', 'A' . pack 'x36 N/a*', pack 'N N/a*', 1, $keys), sync) if $keys;
    return ($session, exchange($session, simple("BEGIN; $sql")));
}

# Takes the result of begin(), and returns the rest of it once the backend has exited.
sub finish {
    my ($how, $session, @result) = @_;
    exchange($session, simple($how));
    $session->request(message('X'));
    return wantarray ? @result : $result[0];
}

my $insert = 'INSERT INTO t DEFAULT VALUES RETURNING id';
sub draw { return finish('ROLLBACK', begin(@_)); }
sub refusal { return qr/ERROR 40001: Its generated keys could not be kept.* $_[0]/; }
sub is_fresh { my ($got, $kept, $name) = @_; return ok($got =~ /^[\da-f-]+\z/ && $got ne $kept, $name) || diag($got); }

my ($id, $keys) = draw($insert);
is(index($keys, pack 'Q>', $id), -1, 'the sealed keys do not show the value');
is(draw($insert, $keys), $id, 'control: a replay gets the value of a transaction that was rolled back');
like(scalar draw($insert, $keys, 'other'), refusal('not sealed'), 'another role does not');
for my $offset (8, 30, 40, length($keys) - 14) {
    like(scalar draw($insert, $keys ^ ("\0" x $offset . "\1")), refusal('not sealed'),
        "nor does an offer with byte $offset changed");
}
like(draw("$insert; ROLLBACK; BEGIN; $insert", $keys), qr/^$id(?!$id)\d+\z/, 'a replay gets the value once');

my $in_use = refusal('may commit them');
my @replay = begin($insert, $keys);
is($replay[1], $id, 'control: the value is still valid');
like(scalar draw($insert, $keys), $in_use, 'it is refused while another replay has it');
finish('COMMIT', @replay);
like(scalar draw($insert, $keys), $in_use, 'and after that replay has committed');

my @original = begin($insert);
like(scalar draw($insert, $original[2]), $in_use, 'a value is refused while its transaction is open');
finish('COMMIT', @original);
like(scalar draw($insert, $original[2]), $in_use, 'and after that transaction has committed');

my ($uuid, $uuid_keys) = draw('SELECT gen_random_uuid()');
is_fresh(scalar draw($_, $uuid_keys), $uuid, "a known UUID does not become the secret of $_")
    for 'SELECT new_token()', q{INSERT INTO tokens VALUES ('a') RETURNING token};
$cluster->sql('london', 'GRANT INSERT ON tokens TO app');
is(draw(q{INSERT INTO tokens VALUES ('a') RETURNING token}, $uuid_keys), $uuid,
    'control: it is kept where the role could write any value');

# Rolls the statements back, runs those of another transaction, and replays the first. Returns the rest of its answers.
sub replay_after {
    my ($sql, $meanwhile, @rest) = @_;
    my ($rows, $offer) = draw($sql);
    $cluster->sql('london', $meanwhile);
    my ($session, $replayed) = begin($sql, $offer);
    my $answers = $replayed eq $rows ? '' : "other rows: $replayed";
    $answers .= (exchange($session, simple($_)))[0] for @rest, 'COMMIT';
    $session->request(message('X'));
    return $answers;
}

# Each case has its name, what precedes the key, and the other transaction. It gets its own row in place of "?".
my $lock = 'SELECT FROM account WHERE id = ?';
my $update = 'UPDATE account SET balance = balance + 1 WHERE id = ?';
my $delete = 'DELETE FROM account WHERE id = ?';
my $upsert = 'INSERT INTO account VALUES (?) ON CONFLICT (id) DO UPDATE SET balance = 1';
my $read = q{DO 'BEGIN PERFORM balance FROM account WHERE id = ?; END'};
my $claim = 'INSERT INTO claim VALUES (?)';
my @conflicts = (
    [ 'an updated row', $update, $update ],
    [ 'a row that a trigger updates', 'INSERT INTO payment VALUES (?)', $update ],
    [ 'a row that a function reads', $read, $update ],
    [ 'a row that has been deleted', $read, $delete ],
    [ 'a row that has been inserted', q{DO 'BEGIN PERFORM FROM claim WHERE id = ?; END'}, $claim ],
    [ 'an index-only scan', "SET LOCAL enable_seqscan = off; DO 'BEGIN PERFORM ($lock) IS NULL; END'"
        =~ s/SELECT/SELECT id/r, $delete ],
    (map { [ "a row that was only locked FOR $_->[1]", "$lock FOR $_->[0]", "$lock FOR $_->[1]" ] }
        [ 'UPDATE', 'KEY SHARE' ], [ 'NO KEY UPDATE', 'SHARE' ], [ 'SHARE', 'NO KEY UPDATE' ], [ 'UPDATE', 'UPDATE' ]),
    [ 'the row of a foreign key', 'INSERT INTO entry (account) VALUES (?)', "$lock FOR UPDATE" ],
    [ 'an upsert of an updated row', $upsert, $update ],
    [ 'an upsert of a copied row', $upsert =~ s/\?/-?/r, "COPY account (id) FROM PROGRAM 'echo -?'" ],
    [ 'an upsert that no longer inserts', "$claim ON CONFLICT DO NOTHING", $claim ],
    [ 'a unique key that was inserted and deleted', $claim, "$claim; DELETE FROM claim WHERE id = ?" ],
    [ 'a key of a partial index', 'INSERT INTO shift VALUES (?)',
        'INSERT INTO shift VALUES (?); UPDATE shift SET is_open = false WHERE id = ?' ],
);
my $row = 0;
for (@conflicts) {
    my ($name, $own, $other) = @$_;
    my ($same, $mine, $theirs) = map { ++$row } 1 .. 3;
    like(replay_after($own =~ s/\?/$same/gr . "; $insert", $other =~ s/\?/$same/gr), refusal('changed or locked'),
        "$name: the replay fails");
    $other = $claim if $name =~ /^a (?:unique )?key/;    # any such row in the table counts
    is(replay_after($own =~ s/\?/$mine/gr . "; $insert", $other =~ s/\?/$theirs/gr), '',
        "$name: control: it commits if the rows differ");
}

# Each case has its name, its statements, the other transaction, the reason for a refusal, and what follows the replay.
my $add_entry = 'INSERT INTO entry DEFAULT VALUES RETURNING id';
my $repeatable = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; $insert";
my ($own_update, $own_lock) = map { s/\?/900/r } $update, $lock;
my @others = (
    [ 'shared locks', "$own_lock FOR SHARE; $insert", "$own_lock FOR SHARE" ],
    [ 'an aborted update', "$own_update; $insert", "BEGIN; $own_update; ROLLBACK" ],
    [ 'a deleted older row', "INSERT INTO account VALUES (1000); $insert", 'DELETE FROM account WHERE id = 999' ],
    [ 'an update after the last key', $insert, $own_update, undef, $own_update ],
    [ 'a UUID, which has no order', "$own_update; SELECT gen_random_uuid()", $own_update ],
    [ 'an upsert of a deleted row', $upsert =~ s/\?/901/r . "; $insert", $delete =~ s/\?/901/r, 'changed or locked' ],
    [ 'LOCK TABLE', $insert, 'BEGIN; LOCK t IN SHARE MODE; COMMIT', 'changed or locked' ],
    [ 'CREATE INDEX', $insert, 'CREATE INDEX ON t ((1))', 'changed or locked' ],
    [ 'LOCK TABLE of another table', $insert, 'BEGIN; LOCK spare IN SHARE MODE; COMMIT' ],
    [ 'a LOCK TABLE that rolls back', $insert, 'BEGIN; LOCK t IN SHARE MODE; ROLLBACK' ],
    [ 'a weaker LOCK TABLE', $insert, 'BEGIN; LOCK t IN ROW EXCLUSIVE MODE; COMMIT' ],
    [ 'TRUNCATE', "INSERT INTO emptied DEFAULT VALUES; $insert", 'TRUNCATE emptied', 'changed or locked' ],
    [ 'TRUNCATE of another table', $insert, 'TRUNCATE spare' ],
    [ 'its own TRUNCATE', "TRUNCATE emptied; $insert", 'TABLE emptied', 'cannot compare' ],
    [ 'a new value before a kept one', "DO 'DECLARE n int := nextval(''unrecorded''); BEGIN END'; $insert", 'SELECT',
        'not recorded' ],
    [ 'a cycling sequence', q{SELECT nextval('cycling')}, 'SELECT', 'cycles' ],
    [ 'an altered sequence', $add_entry, 'ALTER SEQUENCE entry_id_seq MAXVALUE 999999', 'altered or set back' ],
    [ 'a later read with a snapshot', $repeatable, $own_update, 'original snapshot', $own_update ],
    [ 'a later foreign key with a snapshot', $repeatable, $own_update, undef, 'INSERT INTO entry VALUES (-1, 902)' ],
    [ 'a later foreign key to a newer row', $repeatable, $own_update, 'original snapshot',
        'INSERT INTO entry VALUES (-2, 900)' ],
    PgHaCluster::major() < 19 ? () : [ 'ON CONFLICT DO SELECT',
        "INSERT INTO account VALUES (901) ON CONFLICT (id) DO SELECT RETURNING 1; $insert", 'SELECT',
        'cannot compare' ],
);
for (@others) {
    my ($name, $own, $other, $reason, @rest) = @$_;
    my $answers = replay_after($own, $other, @rest);
    defined $reason ? like($answers, refusal($reason), "$name: the replay fails")
        : is($answers, '', "$name: the replay commits");
}

($id, $keys) = draw($insert);
finish('COMMIT', begin($insert, $keys));
my ($old_id, $old_keys) = draw($insert);
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary;
is(draw($insert, $old_keys), $old_id, 'control: a value is valid after a restart');
like(scalar draw($insert, $keys), $in_use, 'a used one is not');
$cluster->stop('london');
{
    local @ENV{qw(LD_PRELOAD PG_HA_CLOCK_AHEAD)} = ($cluster->dir . '/wrong_clock.so', 1801);
    $cluster->start('london');
}
$cluster->wait_primary;
like(scalar draw($insert, $old_keys), refusal('older than pg_ha.key_lifetime'), 'a value expires');
$cluster->sql('london', $_) for q{ALTER SYSTEM SET pg_ha.key_lifetime = '1h'}, 'SELECT pg_reload_conf()';
$cluster->poll('london', 'SHOW pg_ha.key_lifetime', '1h', 'the server has reloaded');
is(draw($insert, $old_keys), $old_id, 'control: with a longer lifetime, it is valid');
done_testing();
