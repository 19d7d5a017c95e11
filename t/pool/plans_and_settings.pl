# SPDX-License-Identifier: PostgreSQL
#
# A function that reads a setting and is wrongly marked IMMUTABLE puts that setting into a plan. No client of a pool
# gets such a plan from a client with other settings, however briefly they differ. Equal settings still share plans.
# A plan into which such a function has put a table's rows is never shared.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaPool;
use PgHaWire qw(extended parse run_prepared sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => <<'END');
pg_ha.lease_duration = '10s'
shared_preload_libraries = 'pg_ha, pg_stat_statements'
pg_stat_statements.track_planning = on
autovacuum = off
END
$cluster->start_first;
my $admin = PgHaWire->new($cluster->node('london')->{port})->must(<<'END');
CREATE EXTENSION pg_stat_statements;
CREATE ROLE acme; CREATE ROLE zeta; CREATE ROLE app LOGIN IN ROLE acme, zeta;
CREATE FUNCTION tenant() RETURNS text IMMUTABLE RETURN coalesce(nullif(current_setting('app.tenant', true), ''),
    nullif(current_user, 'app'), nullif(current_setting('application_name'), ''), 'none');
CREATE TABLE documents (id int, owner text PRIMARY KEY);
INSERT INTO documents VALUES (1, 'acme'), (1, 'zeta'), (1, 'none');
ALTER TABLE documents ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON documents USING (owner = tenant());
CREATE TABLE notes (owner text DEFAULT tenant(), id int);
CREATE TABLE plain AS SELECT 1 AS id;
GRANT ALL ON documents, notes, plain TO PUBLIC;
CREATE FUNCTION in_plpgsql() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT owner FROM documents); END';
CREATE FUNCTION in_expression() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN tenant(); END';
CREATE FUNCTION in_sql() RETURNS text LANGUAGE sql AS 'SELECT owner FROM documents';
CREATE FUNCTION as_acme() RETURNS text LANGUAGE sql SET app.tenant = acme AS 'SELECT in_plpgsql()';
CREATE FUNCTION as_zeta() RETURNS text LANGUAGE sql SET search_path = public SET app.tenant = zeta
    AS 'SELECT in_plpgsql()';
CREATE FUNCTION with_path() RETURNS int LANGUAGE sql SET search_path = "$user", public AS 'SELECT 1';
CREATE TABLE membership AS SELECT 'acme' AS tenant; GRANT SELECT ON membership TO PUBLIC;
CREATE FUNCTION stored_tenant() RETURNS text IMMUTABLE RETURN (SELECT tenant FROM membership);
CREATE FUNCTION from_table() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN stored_tenant(); END';
CREATE LANGUAGE other HANDLER plpgsql_call_handler;
CREATE FUNCTION interpreted() RETURNS text IMMUTABLE LANGUAGE other
    AS $$BEGIN RETURN current_setting('app.tenant'); END$$;
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.owner := interpreted(); RETURN NEW; END';
CREATE TABLE stamped (owner text); GRANT ALL ON stamped TO PUBLIC;
CREATE TRIGGER stamp BEFORE INSERT ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE DOMAIN own AS text CHECK (VALUE = tenant())
END
my $pool = PgHaPool->new($cluster, 1);

# The messages that run each kind of plan for a tenant. The right answer is that tenant's name.
my %plans = (
    'a prepared statement' => sub { run_prepared('s') },
    'a query in PL/pgSQL' => sub { extended('SELECT in_plpgsql()') },
    'an expression in PL/pgSQL' => sub { extended('SELECT in_expression()') },
    'an SQL function' => sub { extended('SELECT in_sql()') },
    'the constraint of a domain' => sub { extended("SELECT '$_[0]'::own") },
    'an unnamed query' => sub { extended('SELECT owner FROM documents WHERE id = $1', 1) },
    'an unnamed INSERT' => sub { extended('INSERT INTO notes (id) VALUES ($1) RETURNING owner', 1) },
);

# The statements before and after the plan's run, all in one request.
my %ways = (
    'SET LOCAL' => [ [ 'BEGIN', 'SET LOCAL app.tenant = TENANT' ], ['COMMIT'] ],
    'set_config()' => [ [q{SELECT WHERE set_config('app.tenant', 'TENANT', true) IS NULL}], [] ],
    'SET LOCAL ROLE' => [ [ 'BEGIN', 'SET LOCAL ROLE TENANT' ], ['COMMIT'] ],
    'SET LOCAL application_name' => [ [ 'BEGIN', 'SET LOCAL application_name = TENANT' ], ['COMMIT'] ],
    'SET and RESET' => [ ['SET app.tenant = TENANT'], ['RESET app.tenant'] ],
    'SET and ROLLBACK' => [ [ 'BEGIN', 'SET app.tenant = TENANT' ], ['ROLLBACK'] ],
    'a savepoint' => [ [ 'BEGIN', 'SAVEPOINT p', 'SET app.tenant = TENANT' ], [ 'ROLLBACK TO p', 'COMMIT' ] ],
);

sub new_client {
    my $client = $pool->client(@_);
    $client->request(parse(s => 'SELECT owner FROM documents'), sync);
    return $client;
}
sub seen_by { my ($client, @messages) = @_; return $client->request(@messages, sync) =~ /(acme|zeta|none|ERROR \w+)/; }

# The first turn leaves a plan without a tenant, before the backend knows the custom setting.
my @turns = qw(none acme zeta none zeta acme) x 2;
my %clients = map { $_ => new_client() } qw(none acme zeta);
for my $way (sort keys %ways) {
    for my $plan (sort keys %plans) {
        my @seen = map {
            my $tenant = $_;
            my ($before, $after) = map { join '', map { extended(s/TENANT/$tenant/r) } @$_ } @{ $ways{$way} };
            my $run = $plans{$plan}->($tenant);
            my ($answer) = seen_by($clients{$tenant}, $tenant eq 'none' ? $run : "$before$run$after");
            $clients{$tenant}->query('ROLLBACK') if $answer =~ /ERROR/;
            $answer;
        } @turns;
        is("@seen", "@turns", "$way: $plan has each client's own tenant");
    }
}

is(join(' ', map { $clients{$_}->value($_ eq 'none' ? 'SELECT in_plpgsql()' : "SELECT as_$_()") } @turns), "@turns",
    "a function's SET clause reaches no other client, and gets no other client's plan");
my %named = map { $_ => new_client(application_name => $_ eq 'none' ? '' : $_) } keys %clients;
is(join(' ', map { seen_by($named{$_}, run_prepared('s')) } @turns), "@turns",
    'nor does the application_name of a login');
my @stamps = map {
    seen_by($clients{$_}, extended("SELECT WHERE set_config('app.tenant', '$_', true) IS NULL"),
        extended('INSERT INTO stamped DEFAULT VALUES RETURNING owner'))
} @turns;
is("@stamps", "@turns", 'nor a setting that a trigger reads through another procedural language');

is($clients{acme}->value('SELECT from_table()'), 'acme', "such a function puts a table's row into a plan");
$admin->must(q{UPDATE membership SET tenant = 'zeta'});
is(new_client()->value('SELECT from_table()'), 'zeta', 'a new client does not get that outdated row');

# -- the opposite
# Returns how often the statement is planned in ten turns of two clients, after four such turns.
sub plans_of {
    my ($statement, $setup, @before) = @_;
    my @pair = map { $pool->client(application_name => 'equal')->must($setup) } 1, 2;
    $_->request(parse(shared => $statement), sync) for @pair;
    my $take_turns = sub {
        $_->request((map { extended($_) } @before), run_prepared('shared'), sync) for (@pair) x $_[0];
    };
    $take_turns->(2);
    $admin->must('SELECT pg_stat_statements_reset()');
    $take_turns->(5);
    return $admin->value("SELECT calls || ' calls, ' || plans || ' plans' FROM pg_stat_statements "
        . "WHERE query = '$statement'");
}
my ($folded, $plain, $shared) = ('TABLE documents', 'TABLE plain', '10 calls, 0 plans');
is(plans_of($folded, 'SELECT'), $shared, 'clients without settings share a plan with an immutable function');
is(plans_of($folded, 'SET app.tenant = acme'), $shared, 'so do clients with equal settings');
is(plans_of($folded, 'SELECT', 'SET TRANSACTION READ ONLY', 'SELECT with_path()'), $shared,
    'also with SET TRANSACTION, and a function that sets only search_path');
my $local = q{SELECT set_config('app.tenant', 'acme', true)};
is(plans_of($plain, 'SELECT', $local), $shared, 'without an immutable function, a local setting discards no plan');
is(plans_of($folded, 'SELECT', $local), '10 calls, 10 plans', 'control: with such a function, it does');

done_testing();
