# SPDX-License-Identifier: PostgreSQL
#
# A pooled backend stores its clients' prepared statements, and shows each client only its own. Every way to name a
# statement finds it, also if the client has not used it since it got the backend. Unused statements cost nothing.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaHttp;
use PgHaPool qw(backends_of bytes_to);
use PgHaWire qw(message parse run_prepared simple sync);
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], http => 1, settings => "pg_ha.lease_duration = '10s'\n");
$cluster->start_first;
my $direct = $cluster->node('london')->{port};
$cluster->sql('london', <<'END');
CREATE ROLE app LOGIN IN ROLE pg_read_all_stats; GRANT ALL ON SCHEMA public TO app;
GRANT SELECT ON pg_backend_memory_contexts TO app; GRANT EXECUTE ON FUNCTION pg_get_backend_memory_contexts TO app;
CREATE FUNCTION run(command text) RETURNS text LANGUAGE plpgsql
    AS 'DECLARE result text; BEGIN EXECUTE command INTO result; RETURN result; END'
END
my $pool = PgHaPool->new($cluster, 1);

sub prepare { return parse(@_) . sync; }
sub execute { return run_prepared(@_) . sync; }
sub describe { return message('D', "S$_[0]\0") . sync; }
sub close_statement { return message('C', "S$_[0]\0"); }
my $listing = simple('SELECT name, statement, parameter_types, from_sql FROM pg_prepared_statements ORDER BY 1');

# A step is a client's number, and one or more requests.
sub play {
    my ($port, @steps) = @_;
    my (@clients, @answers);
    while (my ($number, $requests) = splice @steps, 0, 2) {
        my $client = $clients[$number] //= PgHaWire->new($port, user => 'app');
        push @answers, map { join ' ', "$number:", $client->request($_), $client->types }
            ref $requests ? @$requests : $requests;
    }
    return \@answers;
}

sub as_directly {
    my ($what, @steps) = @_;
    return is_deeply(play($pool->port, @steps), play($direct, @steps), $what);
}

# -- the first use of a name after a change of client
my $long = 'n' x 63;
my @prepared = (0, [ prepare(s => 'SELECT 1'), prepare(twin => 'SELECT 1'), simple('PREPARE p AS SELECT 2') ],
    0, [ prepare("${long}a" => 'SELECT 3'), prepare("\xc3\xa4" => 'SELECT 4'), prepare(empty => '') ],
    0, prepare(end => 'ROLLBACK'), 1, [ prepare(s => 'SELECT 5, 6'), prepare(p => 'SELECT 1') ],
    0, execute('s'), 1, execute('p'));
my @failed = (simple('BEGIN'), simple('SELECT 1 / 0'));
my %uses = (
    'Bind' => [ map { execute($_) } 's', 'p', 'twin', "${long}b", "\xc3\xa4", 'empty', 'missing' ],
    'Describe' => [ map { describe($_) } qw(s p empty missing) ],
    'Close' => close_statement('s') . sync,
    'Close of a used statement' => [ execute('s'), close_statement('s') . execute('s') ],
    'Close and Parse' => close_statement('s') . parse(s => 'SELECT 7') . execute('s'),
    'Parse of an existing name' => prepare(s => 'SELECT 7'),
    'PREPARE of an existing name' => simple('PREPARE s AS SELECT 7'),
    'EXECUTE' => [ simple('EXECUTE s'), simple('EXPLAIN EXECUTE p'), parse('', 'EXECUTE twin') . execute('') ],
    'EXECUTE in a function' => simple(q{SELECT run('EXECUTE p')}),
    'DEALLOCATE' => simple('DEALLOCATE s'),
    'DEALLOCATE of a name that is not ASCII' => simple("DEALLOCATE \xc3\xa4"),
    'DEALLOCATE ALL' => [ execute('twin'), simple('DEALLOCATE ALL; EXECUTE s'), simple('PREPARE p AS SELECT 7') ],
    'DEALLOCATE ALL in a function' => simple(q{DO 'BEGIN EXECUTE ''DEALLOCATE ALL''; EXECUTE ''EXECUTE s''; END'}),
    'DISCARD ALL' => [ simple('DISCARD ALL'), execute('s') ],
    'pg_prepared_statements' => $listing,
    'a transaction' => [ simple('BEGIN'), execute('s'), simple('DEALLOCATE p'), simple('ROLLBACK') ],
    'a failed transaction' => [ @failed, execute('s'), describe('p'), close_statement('twin') . sync, execute('end') ],
    'a savepoint that has failed' => [ simple('BEGIN; SAVEPOINT a; SELECT 1 / 0'),
        (map { describe($_) } qw(p empty end)),
        execute('p'), simple('ROLLBACK TO a'), describe('p'), execute('p'), execute('end') ],
    'another encoding' => [ simple('SET client_encoding = LATIN1'), execute("\xe4") ],
);
for my $use (sort keys %uses) {
    as_directly($use, @prepared, 0, $uses{$use},
        map { ($_, [ execute('s'), execute('p'), execute('twin'), $listing ]) } 0, 1, 2, 0, 1);
}
my @parsed_execute = (simple('PREPARE p AS SELECT 1'), prepare(s => 'EXECUTE p'));
as_directly("a parsed EXECUTE has the columns of its own client's statement",
    0, [ @parsed_execute, simple('DEALLOCATE p') ], 1, \@parsed_execute,
    0, simple('SELECT 1'), 1, [ describe('s'), execute('s') ]);
as_directly('a statement that executes itself fails', 0, [ prepare(u => 'EXECUTE u'), execute('u') ],
    1, simple('SELECT 1'), 0, execute('u'));
my $version = prepare(s => 'SELECT version_of(1)');
as_directly("no client gets an analysis that is older than its Parse",
    0, [ simple('CREATE FUNCTION version_of(bigint) RETURNS int RETURN 1'), $version ], 1, simple('SELECT 1'),
    0, execute('s'), 1, [ simple('CREATE FUNCTION version_of(int) RETURNS int RETURN 2'), $version ],
    2, simple('SELECT 1'), 1, [ execute('s'), simple('DROP FUNCTION version_of(int), version_of(bigint)') ]);
as_directly("a first run is planned for its values, however often other clients have run the statement",
    map { ($_, simple('PREPARE p (int) AS SELECT $1'), 0, simple('SELECT 1'),
        $_, simple('EXPLAIN (VERBOSE, COSTS off) EXECUTE p (7)')) } 1 .. 7);

# -- cost
sub prepare_many {
    my ($client, $count, $text) = @_;
    my $answer = $client->request((map { parse("a$_", $text->($_)) } 0 .. $count - 1), sync);
    return $answer eq 'ready I' ? $client : $cluster->give_up("could not prepare: $answer");
}

sub value_of { return $_[0]->request(execute($_[1])) =~ s/; SELECT 1; ready I\z//r; }

my @backends = backends_of($cluster, 'london', 'app');
sub bytes_for {
    my ($action) = @_;
    my $before = bytes_to($cluster, @backends);
    $action->();
    return bytes_to($cluster, @backends) - $before;
}

$cluster->until_true(60, 'one backend is left', sub { 1 == (@backends = backends_of($cluster, 'london', 'app')) });
my @clients = $pool->clients(2);
for my $number (0, 1) { prepare_many($clients[$number], 1000, sub { 'SELECT ' . ($_[0] + $number) }); }
is(join(' ', map { value_of($_, 'a7') } @clients), '7 8', 'two clients have 1,000 statements each');
cmp_ok(bytes_for(sub { value_of($_, 'a9') for @clients }), '<', 1000, 'a change of client sends none of them');
$clients[0]->request(close_statement('a9') . prepare(a9 => 'SELECT -9'));
cmp_ok(bytes_for(sub { value_of($_, 'a9') for reverse @clients }), '<', 1500, 'or only the one that has changed');
is(join(' ', map { value_of($_, 'a9') } @clients), '-9 10', 'which replaces the earlier one');
value_of($clients[0], 'a501');
is($clients[1]->value(q{SELECT generic_plans FROM pg_prepared_statements WHERE name = 'a500'}), 1,
    'equal statements share a plan under different names');

# Their parse trees would exceed the limit for texts.
sub evictions {
    my (undef, $metrics) = PgHaHttp::ask($cluster, 'london', '/metrics');
    return $metrics =~ /^pg_ha_statement_evictions_total\{.*kind="$_[0]".*\} (\d+)/m ? $1 : undef;
}
my $columns = join ', ', map { "c.relname AS column_$_" } 1 .. 40;
my @orms = $pool->clients(3);
for my $number (0 .. $#orms) {
    prepare_many($orms[$number], 1000, sub { "SELECT $columns FROM pg_class c WHERE oid = -1$number$_[0]" });
}
value_of($_, 'a1') for @orms;
cmp_ok(bytes_for(sub { value_of($_, 'a2') for @orms }), '<', 1500, "an ORM's statements stay stored");
is(evictions('client'), 0, 'and no eviction is counted');

# -- limits
sub megabytes_of_backend {
    return $clients[0]->value('SELECT sum(total_bytes)::bigint >> 20 FROM pg_backend_memory_contexts');
}

my $padding = 'x' x 3000;
my @large = $pool->clients(12);
for my $number (0 .. $#large) { prepare_many($large[$number], 1000, sub { "SELECT $number, $_[0] -- $padding" }); }
for my $round (1, 2) {
    is(join(' ', map { value_of($_, "a$round") } @large), join(' ', map { "$_|$round" } 0 .. $#large),
        "clients whose statements exceed the backend's memory get their own, round $round");
}
cmp_ok(evictions('client'), '>', 0, 'a metric shows the evictions');
cmp_ok(megabytes_of_backend(), '<', 50, "the backend's memory stays bounded");
is(join(' ', map { value_of($_, 'a9') } @clients), '-9 10', 'a forgotten client has its statements too');
is_deeply([ backends_of($cluster, 'london', 'app') ], \@backends, 'all on the same backend');
unlike($cluster->log_text('london'), qr/FATAL.*(?:pg_ha_router|pooled backend)/, 'no backend has refused a client');

done_testing();
