# SPDX-License-Identifier: PostgreSQL
#
# The generator of the differential test: the steps of one client, from a seed. It sends nothing itself. Like a driver,
# it learns the transaction status and the parameter types from the answers.
#
# Each conversation has a role and two schemas of its own, and uses only a few kinds of step, so that these meet often.
# A step has `text`, and `bytes` to send or SQL to run `elsewhere`. It may also have:
#   requests   the number of ReadyForQuery messages that it causes (default: 1)
#   copy       what to send after CopyInResponse
#   cancel     it runs until it is cancelled
#   pins       the session may end with its server from now on
#   snapshot   later answers of this transaction depend on this one, so another server may be unable to continue it
#   single     it commits at most once, at its end, and changes no state: a switchover may interrupt it
package PgHaConversation;

use strict;
use warnings;
use Digest::MD5 qw(md5);
use PgHaWire qw(message simple parse sync);

# Each kind is a method. It returns nothing if it does not fit the session's state.
our @kinds = qw(query write prepare execute close_statement sql_prepare pipeline portal transaction setting search_path
    role role_default column_type columns foreign_write error copy cursor cancel sequence pin discard);

my @statements = (
    'SELECT * FROM item ORDER BY id', 'SELECT * FROM item WHERE id <> $1 ORDER BY id',
    'SELECT count(*) FROM item WHERE amount < $1', 'SELECT * FROM only_b',
    'INSERT INTO item (id, amount) VALUES ($1, $2)', 'UPDATE item SET amount = $1 WHERE id = 1 RETURNING amount::text',
    q{SELECT current_user, current_schema, current_setting('app.tenant', true)},
);
my %binary_format = (20 => 'q>', 23 => 'l>', 701 => 'd>');

sub new {
    my ($class, $seed, $name, @only) = @_;
    my $self = bless { seed => $seed, name => $name, draws => 0 }, $class;
    $self->{kinds} = @only ? \@only : [ qw(query prepare execute execute), map { $self->pick(@kinds) } 0 .. 5 ];
    push @{ $self->{kinds} }, 'transaction' if !@only && $self->below(2);
    @$self{qw(status types)} = ('I', {});
    return $self;
}

sub name { return $_[0]{name}; }
sub user { return $_[0]{user} // $_[0]{name}; }    # a role that several conversations share, or its own
sub status { return $_[0]{status}; }
sub below { my ($self, $limit) = @_; return unpack('N', md5("$self->{seed} " . $self->{draws}++)) % $limit; }
sub pick { my ($self, @choices) = @_; return $choices[ $self->below(scalar @choices) ]; }
sub schema { return $_[0]{name} . $_[0]->pick(qw(_a _a _b)); }

# ---- the database ----

sub shared_objects {
    return <<'END';
CREATE FUNCTION nap(float8) RETURNS void STABLE PARALLEL SAFE LANGUAGE internal AS 'pg_sleep';
CREATE FUNCTION noisy() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'noise'; RETURN 1; END $$;
CREATE FUNCTION try_int(v text) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN
    RETURN v::int; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$;
CREATE ROLE stranger;
CREATE ROLE reporter IN ROLE pg_read_all_data, stranger;
END
}

sub setup {
    my ($name, $user) = ($_[0]->name, $_[0]->user);
    return "CREATE ROLE $name LOGIN IN ROLE reporter; ALTER ROLE $name SET search_path = ${name}_a;" x ($name eq $user)
        . join('', map { "CREATE SCHEMA $_ AUTHORIZATION $user;" } "${name}_a", "${name}_b")
        . "SET LOCAL ROLE $user; CREATE TABLE ${name}_b.only_b AS SELECT 7 AS v;"
        . "CREATE TABLE ${name}_a.ticket (id serial); CREATE UNLOGGED TABLE ${name}_a.staging (v int);"
        . join '', map { <<"END" } qw(a b);
CREATE TABLE ${name}_$_.item (id int PRIMARY KEY, amount bigint, email varchar(20), name varchar(20));
INSERT INTO ${name}_$_.item VALUES (1, 10, 'one\@$_', 'One'), (2, 20, 'two\@$_', 'Two');
END
}

# A sequence may skip values at a change of primary, so only the number of tickets counts.
sub final_data {
    my $name = $_[0]{name};
    return "TABLE ${name}_a.item ORDER BY id; TABLE ${name}_b.item ORDER BY id; SELECT count(*) FROM ${name}_a.ticket";
}
sub cleanup { return "DROP SCHEMA $_[0]{name}_a, $_[0]{name}_b CASCADE"; }

# ---- steps and answers ----

sub next_step {
    my ($self) = @_;
    return sql($self->pick('ROLLBACK', 'COMMIT', 'ROLLBACK TO a')) if $self->{status} eq 'E' && $self->below(3);
    for (1 .. 20) {
        my $kind = $self->pick(@{ $self->{kinds} });
        my $step = $self->$kind;
        return $step if $step;
    }
    return $self->query;
}

sub learn {
    my ($self, $step, $messages) = @_;
    # The unnamed statement is run again only while it is a plain query.
    delete $self->{types}{''} if $step->{text} =~ /^extended/ && (!$step->{single} || $step->{text} =~ /BEGIN/);
    for (@$messages) {
        my ($type, $body) = @$_;
        $self->{status} = $body if $type eq 'Z';
        $self->{types}{ $step->{prepares} } = [ unpack 'n/N', $body ] if $type eq 't' && defined $step->{prepares};
    }
    return;
}

sub sql { my ($text, @more) = @_; return { text => $text, bytes => simple($text), @more }; }
sub elsewhere { return { text => "elsewhere: $_[0]", elsewhere => $_[0] }; }
sub execute_portal { return message('E', pack 'Z* N', @_); }

sub bind_portal {
    my ($portal, $name, $result_format, $formats, $values) = @_;
    return message('B', pack('Z* Z* n/n', $portal, $name, @{ $formats // [] }) . pack('n/(N/a*)', @{ $values // [] })
        . pack('n n', 1, $result_format));
}
sub unnamed { return parse('', $_[0]) . bind_portal('', '', 0) . message('D', "P\0") . execute_portal('', 0); }

sub either_protocol {
    my ($self, $text, @more) = @_;
    return $self->below(2) ? sql($text, @more) : { text => "extended: $text", bytes => unnamed($text) . sync, @more };
}

# ---- the kinds of step ----

sub read_text {
    return $_[0]->pick((grep { !/\$1/ } @statements) x 2, 'SELECT count(*), sum(id) FROM item', 'SELECT public.noisy()',
        q{SELECT '2020-01-01 20:00+00'::timestamptz, 1 / 3::float8, '\x01'::bytea, chr(228), interval '1 day'},
        q{SELECT current_setting('work_mem'), current_setting('application_name'), session_user}, 'SHOW search_path',
        q{SELECT public.try_int(CASE g WHEN 90 THEN 'x' ELSE '1' END), repeat('p', 900) FROM generate_series(1, 99) g},
        'SELECT count(*) FROM item WHERE random() < 2', '');
}

sub write_text {
    my ($self) = @_;
    my $id = 3 + $self->below(30);
    return $self->pick("INSERT INTO item (id, amount) VALUES ($id, $id) RETURNING *", "DELETE FROM item WHERE id = $id",
        'UPDATE item SET amount = amount + 1 WHERE id <= 2', 'SELECT id FROM item WHERE id = 1 FOR UPDATE');
}

sub error_text {
    return $_[0]->pick('SELEC 1', 'SELECT * FROM missing', 'SELECT 6 / (3 - g) FROM generate_series(1, 5) g',
        'INSERT INTO item (id) VALUES (1)', 'SET work_mem = much', q{DO 'BEGIN RAISE serialization_failure; END'});
}

sub query { return $_[0]->either_protocol($_[0]->read_text, single => 1); }
sub write { return $_[0]->either_protocol($_[0]->write_text, single => 1); }
sub error { return $_[0]->either_protocol($_[0]->error_text, single => 1); }

sub prepare {
    my ($self) = @_;
    my ($name, $text) = ($self->pick('', map { "s$_" } 1 .. 5), $self->pick(@statements));
    return if $name ne '' && $self->{types}{$name} && $self->below(8);
    return { text => "Parse '$name': $text", prepares => $name, single => 1,
        bytes => parse($name, $text) . message('D', "S$name\0") . sync };
}

# Returns the text and the messages. Binary values have the types that the server has named once.
sub execution {
    my ($self) = @_;
    my @names = sort keys %{ $self->{types} } or return;
    my ($name, $is_binary, $describes) = ($self->pick(@names), $self->below(3) ? 1 : 0, $self->below(2));
    my @packing = map { $is_binary && $binary_format{$_} } @{ $self->{types}{$name} };
    my @values = map { 3 + $self->below(90) } @packing;
    my @encoded = map { $packing[$_] ? pack $packing[$_], $values[$_] : $values[$_] } 0 .. $#values;
    return ("Bind '$name' (@values)" . ($is_binary ? ' in binary' : '') . ($describes ? ', Describe' : ''),
        bind_portal('', $name, $is_binary, [ map { $_ ? 1 : 0 } @packing ], \@encoded)
            . ($describes ? message('D', "P\0") : '') . execute_portal('', 0));
}

sub execute {
    my ($self) = @_;
    my ($text, $bytes) = $self->execution or return;
    return { text => $text, bytes => $bytes . sync, single => 1 } if $self->below(10);
    my $name = $self->pick(sort keys %{ $self->{types} });
    return { text => "Describe '$name'", bytes => message('D', "S$name\0") . sync, single => 1 };
}

sub close_statement {
    my ($self) = @_;
    my $name = 's' . (1 + $self->below(5));
    delete $self->{types}{$name} if $self->below(4);
    return $self->pick(sql("DEALLOCATE $name", snapshot => 1),
        { text => "Close '$name'", bytes => message('C', "S$name\0") . sync, snapshot => 1 });
}

sub sql_prepare {
    my ($self) = @_;
    my $name = 'p' . $self->below(2);
    return $self->either_protocol($self->pick(("EXECUTE $name (42)") x 4, "DEALLOCATE $name",
        map { "PREPARE $name AS $_" } @statements[ 1, 2, 5 ]), snapshot => 1);
}

sub pipeline {
    my ($self) = @_;
    my @sources = qw(read_text read_text write_text write_text error_text);
    my @texts = map { my $source = $self->pick(@sources); $self->$source } 0 .. 1 + $self->below(3);
    return sql(join '; ', @texts) unless $self->below(4);
    my %step = (text => 'pipeline:', requests => 1);
    for my $sql (@texts) {
        my ($text, $bytes) = (($self->below(2) ? $self->execution : ()), $sql, unnamed($sql));
        my $end = $self->pick('', '', 'S', 'H');
        $step{text} .= " $text;" . { '' => '', S => ' Sync;', H => ' Flush;' }->{$end};
        $step{bytes} .= $bytes . ($end && message($end));
        $step{requests}++ if $end eq 'S';
    }
    $step{bytes} .= sync;
    return \%step;
}

sub portal {
    my ($self) = @_;
    return $self->transaction if $self->{status} eq 'I';
    my $fetch = execute_portal('p', 1) . sync;
    return { text => 'Execute portal p', bytes => $fetch } if $self->below(2);
    return { text => 'Bind and Execute portal p', snapshot => 1,
        bytes => message('C', "Pp\0") . parse('', $statements[0]) . bind_portal('p', '', 1) . $fetch };
}

sub transaction {
    my ($self) = @_;
    return $self->either_protocol($self->pick(('COMMIT') x 4, 'ROLLBACK', 'SAVEPOINT a', 'ROLLBACK TO a'))
        if $self->{status} ne 'I';
    my $level = $self->pick('', '', ' ISOLATION LEVEL REPEATABLE READ');
    return $self->either_protocol("BEGIN$level" . $self->pick('', ' READ ONLY'), snapshot => $level, single => 1);
}

sub assignment {
    my ($self, $name, $value) = @_;
    my $text = $self->pick(("SET $name = '$value'") x 2, "SET LOCAL $name = '$value'", "RESET $name",
        (map { "DO \$\$ BEGIN PERFORM set_config('$name', '$value', false); ASSERT $_; END \$\$" } qw(true false)),
        map { "SELECT set_config('$name', '$value', $_)" } qw(true false));
    return $self->either_protocol($text, snapshot => scalar $text =~ /set_config/);
}

sub some_setting {
    my ($self) = @_;
    my ($name, @values) = @{ $self->pick([qw(TimeZone Asia/Tokyo UTC)], [qw(app.tenant acme zeta)],
        [qw(DateStyle German ISO)], [qw(extra_float_digits -3 1)], [qw(work_mem 1MB 9MB)], [qw(bytea_output escape)],
        [qw(application_name shop)], [qw(client_min_messages warning)], [qw(client_encoding LATIN1 UTF8)]) };
    return ($name, $self->pick(@values));
}

sub setting { return $_[0]->assignment($_[0]->some_setting); }
sub search_path { return $_[0]->assignment(search_path => $_[0]{name} . $_[0]->pick(qw(_a _b))); }
sub role { return $_[0]->assignment(role => $_[0]->pick(qw(reporter none))); }

sub role_default {
    my ($self) = @_;
    my ($name, $value) = $self->below(2) ? $self->some_setting : (search_path => "$self->{name}_b");
    return elsewhere("ALTER ROLE ${\$self->user} " . $self->pick(("SET $name = '$value'") x 3, "RESET $name"));
}

# A migration would wait for the session's transaction.
sub column_type {
    my ($self) = @_;
    return if $self->{status} ne 'I';
    my $change = $self->pick((map { "amount TYPE $_" } qw(float8 float8 bigint numeric)), 'id TYPE bigint',
        'name TYPE varchar(30)');
    return elsewhere('ALTER TABLE ' . $self->schema . ".item ALTER $change");
}

sub columns {
    my ($self) = @_;
    return if $self->{status} ne 'I';
    my ($table, $column) = ($self->schema . '.item', $self->pick(qw(email name)));
    return elsewhere($self->pick("ALTER TABLE $table ADD IF NOT EXISTS extra int DEFAULT 5",
        "ALTER TABLE $table DROP IF EXISTS extra",
        "ALTER TABLE $table ADD copy varchar(20); UPDATE $table SET copy = $column; ALTER TABLE $table DROP $column;"
            . " ALTER TABLE $table RENAME copy TO $column"));
}

sub foreign_write {
    my ($self) = @_;
    return elsewhere('INSERT INTO ' . $self->schema . '.item (id, amount) VALUES (' . (1000 + $self->{draws}) . ', 1)');
}

sub copy {
    my ($self) = @_;
    my $format = $self->pick(qw(text csv binary));
    return $self->either_protocol("COPY (TABLE item ORDER BY id) TO STDOUT (FORMAT $format)") unless $self->below(3);
    my ($text, $id) = ('COPY item (id, amount) FROM STDIN', $self->pick(1, 'x', map { 100 + $self->below(99) } 1, 2));
    my $fails = !$self->below(5);
    my $data = message('d', "$id\t5\n") . ($fails ? message('f', "no more\0") : message('c'));
    my $note = "$text: $id" . ($fails ? ', CopyFail' : '');
    return $self->pick({ text => $note, bytes => simple($text), copy => $data },
        { text => "extended: $note", bytes => unnamed($text) . sync, copy => $data . sync },
        $self->{status} eq 'E' ? () : { text => "Parse, Flush, $note", copy => $data,
            bytes => parse('', 'SELECT 1') . message('H') . simple($text) });
}

sub cursor {
    my ($self) = @_;
    return $self->transaction if $self->{status} eq 'I';
    return $self->either_protocol($self->pick(("DECLARE c SCROLL CURSOR FOR $statements[0]", 'FETCH 1 FROM c') x 2,
        'FETCH PRIOR FROM c', 'CLOSE c'), snapshot => 1);
}

sub cancel { return $_[0]->below(3) ? undef : $_[0]->either_protocol('SELECT public.nap(50)', cancel => 1); }

sub sequence {
    my ($self) = @_;
    my $table = "$self->{name}_a.ticket";
    my $text = $self->pick("INSERT INTO $table DEFAULT VALUES",
        map { "SELECT $_ = max(id) FROM $table" } 'lastval()', "currval('${table}_id_seq')");
    return $self->either_protocol($text, ($text =~ /^INSERT/ ? 'draws_value' : 'reads_value') => 1);
}

sub pin {
    my ($self) = @_;
    my $staging = "$self->{name}_a.staging";
    $self->{pin} //= $self->pick([ 'CREATE TEMP TABLE scratch AS SELECT 1', 'TABLE scratch' ],
        [ map { "SELECT pg_advisory_$_(hashtextextended('$self->{name}', 0))" } qw(lock unlock) ],
        [ 'DECLARE held CURSOR WITH HOLD FOR SELECT generate_series(1, 9)', 'FETCH held' ],
        [ "LISTEN $self->{name}", 'SELECT pg_listening_channels()' ],
        [ "INSERT INTO $staging VALUES (1)", "SELECT count(*) FROM $staging" ]);
    return sql($self->pick(@{ $self->{pin} }), pins => 1);
}

sub discard {
    my ($self) = @_;
    return if $self->below(2);
    my $text = $self->pick('RESET ALL', 'DEALLOCATE ALL', map { "DISCARD $_" } qw(ALL PLANS SEQUENCES));
    return $self->either_protocol($text, snapshot => 1);
}

1;
