# SPDX-License-Identifier: PostgreSQL
#
# A pooled backend's next client gets nothing of the previous one, even if the backend's reports or the router's record
# have missed it. The test poses as a router with a wrong record, and then injects a bug into the reports.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaShortForm qw(end_short_form);
use PgHaWire qw(message router_greeting simple);
use Test::More;

# The servers' user, whom the test becomes next, may be unable to read this clone.
my @kinds = PgHaCluster::read_file("$FindBin::Bin/../../src/server/routed/session_state.cpp") =~ /^ {4}\{"(.+?)",/mg;

sub start_server {
    my $cluster = PgHaCluster->new(nodes => ['london'], settings => "pg_ha.lease_duration = '10s'\n", @_);
    $cluster->start_first;
    $cluster->sql('london', 'CREATE ROLE app LOGIN; CREATE TABLE t (); GRANT ALL ON t TO app');
    return $cluster;
}

my $cluster = start_server();

# Returns a connection that has logged in as a pooled backend, and the body of its first routing::Settings.
sub pooled_backend {
    my $request = pack 'x29 N n x N N x C', 0, 0, 0, 0, 1;
    my $backend = PgHaWire->dial($cluster->node('london')->{port})->put(router_greeting($request));
    my $settings;
    while ((my ($type, $body) = $backend->next_message) == 2) {
        return ($backend, $settings) if $type eq 'Z';
        $settings = $body if $type eq 'h' && $body =~ /^G/;
    }
    return $cluster->give_up('the login of a pooled backend has failed');
}

# The record says that the backend has the next client's state already. Returns the answer to that client's query.
sub next_client_after {
    my ($statement, $query, $values) = @_;
    my ($backend, $settings) = pooled_backend();
    substr $settings, 13, 4, pack 'N/a*', $values if $values;
    $backend->must($statement);
    my $client = pack 'Q> N N n x N x x N/a* N', 2, 0, 0, 0, 0, $settings, 0;
    my $attach = 'A' . pack 'N/a* N N x N x N x N x Q>', $client, (0) x 6;
    return ($backend->request(message('C', "Spg_ha attach\0"), message('h', $attach), simple($query)) =~ s/h; //gr,
        $backend->error('M'));
}

my $identity = q{SELECT user, current_setting('work_mem'), current_setting('app.tenant', true)};
is((next_client_after('SELECT 1', $identity))[0], 'postgres|4MB|NULL; SELECT 1; ready I', 'a clean backend serves');
is((next_client_after('SET ROLE app; SET work_mem = 99; SET app.tenant = 1', $identity))[0],
    'postgres|4MB|; SELECT 1; ready I', 'the backend resets the settings that it finds');
is((next_client_after('SELECT 1', q{SELECT user, current_setting('role')}, pack '(N/a*)2', role => 'app'))[0],
    'postgres|postgres; SELECT 1; ready I', 'the setting "role" names the role in use, whatever the router says');
my %leftovers = ('an advisory lock' => 'SELECT pg_advisory_lock(1)',
    'a cursor' => 'DECLARE c CURSOR WITH HOLD FOR TABLE t',
    'a LISTEN' => 'LISTEN news', 'a backup' => q{SELECT pg_backup_start('test', true)},
    'a replication origin' => q{SELECT pg_replication_origin_create('o'), pg_replication_origin_session_setup('o')},
    'a temporary object' => 'CREATE TEMP TABLE scratch ()', 'a prepared statement' => 'PREPARE p AS SELECT 1');
for my $state (sort keys %leftovers) {
    my ($answer, $message) = next_client_after($leftovers{$state}, 'SELECT 1');
    like("$answer $message", qr/^FATAL XX000; closed .* has left $state\z/, "it exits if it finds $state");
}

# -- each other kind of state: what the previous client runs, the next one's query, and its answer
$cluster->sql('london', <<'END');
CREATE SEQUENCE s;
CREATE FUNCTION fixed() RETURNS timestamptz LANGUAGE plpgsql AS $$BEGIN RETURN 'now'::timestamptz; END$$
END
my %resets = (
    'an identity' => [ 'SELECT 1', 'SELECT client_id FROM ha_pooled_backends WHERE pid = pg_backend_pid()', 0 ],
    'a setting' => [ 'SET work_mem = 99', 'SHOW work_mem', '4MB' ],
    'a custom setting' => [ 'SET app.tenant = 1', 'SHOW app.tenant', '' ],
    'a sequence value' => [ q{SELECT nextval('s')}, 'SELECT lastval()', 'ERROR 55000' ],
    'a plan' => [ 'SELECT fixed()', 'SELECT fixed() = now()', 't' ]);
is_deeply([ sort keys %leftovers, keys %resets ], [ sort @kinds ], "each row of the server's table has a case");
for my $kind (grep { $resets{$_} } @kinds) {
    my ($statement, $query, $expected) = @{ $resets{$kind} };
    like((next_client_after($statement, $query))[0], qr/^$expected; /, "the next client does not get $kind");
}

# -- a backend must not drop a statement that the router does not know
for my $case ([ 1, qr/^1; SELECT 1; ready I/ ], [ 0, qr/^FATAL XX000; closed .* has left a prepared statement\z/ ]) {
    my ($known, $expected) = @$case;
    my ($backend, $settings) = pooled_backend();
    $backend->must('PREPARE p AS SELECT 1');
    my $client = pack 'Q> N N n x N x x N/a* N', 2, 0, 0, 0, 0, $settings, 0;
    my $attach = 'A' . pack 'N/a* x13 C x18 N/a* Q> N', $client, 1, "\0" x 8, 2, $known;
    my $answer = $backend->request(message('C', "Spg_ha attach\0"), message('h', $attach), simple('SELECT 1'));
    like($answer =~ s/h; //gr . ' ' . $backend->error('M'), $expected, "the router knows $known of 1 statements");
}

# -- no hook of the backend sees an object that another session creates
{
    my $pool = PgHaPool->new($cluster, 1);
    my ($earlier, $next) = $pool->clients(2);
    $earlier->must('CREATE TEMP TABLE once () ON COMMIT DROP');
    my $schema = $earlier->value('SELECT pg_my_temp_schema()::regnamespace');
    $next->must('SELECT 1');
    $cluster->sql('london', "CREATE DOMAIN $schema.hidden AS int");
    is($earlier->query('SELECT 1::hidden'), 'ERROR 42704; ready I', 'the router gives the client another backend');
}
$cluster->end;
end_short_form();

# -- a backend whose report misses a setting
SKIP: {
    my $bindir = $ENV{PG_HA_PLANTED_BINDIR} // '';
    skip('needs the module of `make planted-module`, as scripts/test has it', 2) unless -x "$bindir/postgres";
    for my $case ([ '', '', 'the next client does not get a setting that the report has missed' ],
        [ ',settings_not_reset', 'b', 'control: it does if the backend trusts the record' ]) {
        my ($bug, $expected, $what) = @$case;
        local $ENV{PG_HA_PLANTED_BUG} = "settings_sampled_before_commit$bug";
        $cluster = start_server(bindir => $bindir);
        my ($owner, $other) = PgHaPool->new($cluster, 1)->clients(2);
        $owner->must(q{SET app.tenant = 'b'; SET LOCAL app.tenant TO DEFAULT; INSERT INTO t DEFAULT VALUES});
        is($other->value(q{SELECT current_setting('app.tenant', true)}), $expected, $what);
        $cluster->end;
    }
}

done_testing();
