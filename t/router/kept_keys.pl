# SPDX-License-Identifier: PostgreSQL
#
# Any client can speak the router's protocol, so the server checks the keys that it is offered for a replay. The control
# for each refusal is the same offer without its defect.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaWire qw(message simple startup_packet sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], files => ['wrong_clock.so']);
$cluster->start_first;
$cluster->sql('london', <<'END');
CREATE ROLE app LOGIN;
CREATE ROLE other LOGIN;
CREATE TABLE t (id bigint GENERATED ALWAYS AS IDENTITY (START 1234567890123));
CREATE TABLE tokens (name text, token uuid DEFAULT gen_random_uuid());
CREATE FUNCTION new_token() RETURNS uuid SECURITY DEFINER LANGUAGE sql AS 'SELECT gen_random_uuid()';
GRANT ALL ON t TO app, other;
GRANT SELECT, INSERT (name) ON tokens TO app
END
my $connections = 0;

# Returns the rows and errors of the answer, and its sealed keys as a list.
sub exchange {
    my ($session, @messages) = @_;
    my ($rows, $keys) = ('', '');
    $session->put(@messages);
    while ((my ($type, $body) = $session->next_message) == 2) {
        return ($rows, $keys) if $type eq 'Z';
        $rows .= $session->describe($type, $body) if $type eq 'D' || $type eq 'E';
        $keys .= pack 'N/a*', substr $body, 1 if $type eq 'h' && $body =~ /^k/;
    }
    die "the session has ended: $rows\n";
}

# Runs the statement in a new session's transaction, as a replay with these keys. Returns the session, and as above.
sub begin {
    my ($sql, $keys, $user) = @_;
    my $session = PgHaWire->dial($cluster->node('london')->{port});
    exchange($session, startup_packet(user => $user // 'app',
        'pg_ha.replay_transactions' => 'keep_keys', '_pq_.pg_ha_router' => ''),
        message('h', 'H' . pack 'N/a* N Q>', pack('x Q> Q> x23', 1, ++$connections), 0, 1 | 2 | 64));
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
sub is_fresh { my ($got, $kept, $name) = @_; return ok($got =~ /^[\da-f-]+\z/ && $got ne $kept, $name) || diag($got); }

my ($id, $keys) = draw($insert);
is(index($keys, pack 'Q>', $id), -1, 'the sealed keys do not show the value');
is(draw($insert, $keys), $id, 'control: a replay gets the value of a transaction that was rolled back');
is_fresh(scalar draw($insert, $keys, 'other'), $id, 'another role does not');
for my $offset (8, 30, 40, length($keys) - 14) {
    is_fresh(scalar draw($insert, $keys ^ ("\0" x $offset . "\1")), $id, "nor does an offer with byte $offset changed");
}
like(draw("$insert; ROLLBACK; BEGIN; $insert", $keys), qr/^$id(?!$id)\d+\z/, 'a replay gets the value once');

my @replay = begin($insert, $keys);
is($replay[1], $id, 'control: the value is still valid');
is_fresh(scalar draw($insert, $keys), $id, 'it is refused while another replay has it');
finish('COMMIT', @replay);
is_fresh(scalar draw($insert, $keys), $id, 'and after that replay has committed');

my @original = begin($insert);
is_fresh(scalar draw($insert, $original[2]), $original[1], 'a value is refused while its transaction is open');
finish('COMMIT', @original);
is_fresh(scalar draw($insert, $original[2]), $original[1], 'and after that transaction has committed');

my ($uuid, $uuid_keys) = draw('SELECT gen_random_uuid()');
is_fresh(scalar draw($_, $uuid_keys), $uuid, "a known UUID does not become the secret of $_")
    for 'SELECT new_token()', q{INSERT INTO tokens VALUES ('a') RETURNING token};
$cluster->sql('london', 'GRANT INSERT ON tokens TO app');
is(draw(q{INSERT INTO tokens VALUES ('a') RETURNING token}, $uuid_keys), $uuid,
    'control: it is kept where the role could write any value');

my ($old_id, $old_keys) = draw($insert);
$cluster->stop('london');
$cluster->start('london');
$cluster->wait_primary;
is(draw($insert, $old_keys), $old_id, 'control: a value is valid after a restart');
is_fresh(scalar draw($insert, $keys), $id, 'a used one is not');
$cluster->stop('london');
{
    local @ENV{qw(LD_PRELOAD PG_HA_CLOCK_AHEAD)} = ($cluster->dir . '/wrong_clock.so', 31);
    $cluster->start('london');
}
$cluster->wait_primary;
is_fresh(scalar draw($insert, $old_keys), $old_id, 'a value expires after 30 s');
done_testing();
