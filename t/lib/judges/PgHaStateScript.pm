# SPDX-License-Identifier: PostgreSQL
#
# The generator of PgHaStateJudge.pm: a script for a few clients of one role, from a seed. It follows PostgreSQL's state
# machines, and has no list of expected cases. Any change of a setting can stand in any nesting of savepoints, functions
# and procedures, with any ending. A script uses only a few settings and kinds of statement, so that these meet often.
#
# A script is a tree, and stays valid if any node is removed or replaced by its `children`. Its steps have one of:
#   client       the number of the client that runs the children, and logs in if necessary
#   logout       the number of a client
#   admin        SQL about the role, which is "ROLE_NAME" there; with `ends_sessions`, all clients log out before it
#   switchover   the primary changes
#   two_phases   the number of a client that commits in two phases, while the pool waits for it; a `switchover` of the
#                same step comes between the phases
#   first_run    the number of a client that prepares a statement, which the client `after` has run `runs` times
package PgHaStateScript;

use strict;
use warnings;
use Digest::MD5 qw(md5 md5_hex);

# One of each type of setting, and of each way in which PostgreSQL treats one: custom, reported, checked, privileged.
our %values = (
    'app.tenant' => [ 'a', 'b', '' ], 'app.user' => [qw(1 2)], search_path => [qw(a b)],
    TimeZone => [qw(UTC Asia/Tokyo)], DateStyle => [ 'DMY', 'SQL', 'ISO, MDY' ], work_mem => [qw(4MB 5MB)],
    enable_sort => [qw(on off)], cpu_tuple_cost => [qw(0.01 0.1)], bytea_output => [qw(hex escape)],
    extra_float_digits => [qw(-5 1)], application_name => [qw(one two)], client_encoding => [qw(UTF8 LATIN1)],
    lock_timeout => [qw(0 1h)], default_transaction_isolation => [ 'read committed', 'repeatable read' ],
    default_text_search_config => [qw(simple private.words)], 'plpgsql.print_strict_params' => [qw(on off)],
    session_replication_role => [qw(origin replica)], temp_file_limit => [qw(-1 1GB)],
    role => [qw(none tenant tenant postgres)], session_authorization => [qw(tenant postgres)],
);

# Each client prepares these at its login.
our %prepared = (read => 'SELECT tag FROM item', change => 'UPDATE item SET tag = tag RETURNING tag',
    secret => 'SELECT public.secret()', digits => 'SELECT (1 / 3::float8)::text');

# PostgreSQL may analyze a statement again at any time, so only a session's first use of these has one right answer.
my @first_uses = (map({ "EXECUTE $_" } qw(secret digits)),
    map { "SELECT public.$_()" } qw(literals typed calls_secret calls_mislabeled));

sub shared_objects {
    return <<'END';
CREATE ROLE tenant;
CREATE SCHEMA a; CREATE TABLE a.item AS SELECT 'a' AS tag, 1 AS size; CREATE DOMAIN a.amount AS numeric(4, 1);
CREATE SCHEMA b; CREATE TABLE b.item AS SELECT 'b' AS tag, 1.0 AS size; CREATE DOMAIN b.amount AS numeric(4, 2);
CREATE SCHEMA private AUTHORIZATION tenant; CREATE TEXT SEARCH CONFIGURATION private.words (COPY = simple);
CREATE SCHEMA generated; CREATE TABLE log (); CREATE TABLE at_commit (command text);
GRANT USAGE ON SCHEMA a, b, generated TO PUBLIC; GRANT ALL ON a.item, b.item, log, at_commit TO PUBLIC;
GRANT SET ON PARAMETER temp_file_limit TO tenant;
SET LOCAL check_function_bodies = off;
CREATE FUNCTION run_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN EXECUTE NEW.command; RETURN NULL; END';
CREATE CONSTRAINT TRIGGER run AFTER INSERT ON at_commit INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION run_row();
CREATE FUNCTION read_item() RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT tag FROM item); END';
CREATE FUNCTION change_item(OUT found_tag text) LANGUAGE plpgsql
    AS 'BEGIN UPDATE item SET tag = tag RETURNING tag INTO found_tag; END';
CREATE FUNCTION typed() RETURNS text STABLE LANGUAGE plpgsql AS 'DECLARE x item.size%TYPE := 2.50; BEGIN RETURN x; END';
CREATE FUNCTION literals() RETURNS text STABLE LANGUAGE plpgsql
    AS $$BEGIN RETURN concat('1/2/2000 00:00'::timestamptz, (1 / 3::float8)::text, '\x41'::bytea::text); END$$;
CREATE FUNCTION secret() RETURNS int STABLE LANGUAGE sql AS 'SELECT 7';
REVOKE ALL ON FUNCTION secret FROM PUBLIC; GRANT EXECUTE ON FUNCTION secret TO tenant;
CREATE FUNCTION calls_secret() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT public.secret()); END';
CREATE FUNCTION mislabeled() RETURNS text IMMUTABLE RETURN concat_ws(' ', current_setting('lock_timeout'),
    coalesce(current_setting('app.tenant', true), ''), current_setting('application_name'));
CREATE FUNCTION calls_mislabeled() RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.mislabeled(); END';
ALTER DATABASE postgres SET session_preload_libraries = plpgsql;
END
}

sub below { my ($self, $limit) = @_; return unpack('N', md5("$self->{seed} " . $self->{draws}++)) % $limit; }
sub pick { my ($self, @choices) = @_; return $choices[ $self->below(scalar @choices) ]; }
sub some { my ($self, $most, $make) = @_; return map { $make->() } 0 .. $self->below($most); }

# ---- statements ----

sub assignment {
    my ($self) = @_;
    my $name = $self->pick(@{ $self->{settings} });
    return ($name, q{'} . $self->pick(@{ $values{$name} }) . q{'});
}

# In a pool, a custom setting that another client has defined is not undefined, as FROM CURRENT would show.
sub setting {
    my ($self) = @_;
    my ($name, $value) = $self->assignment;
    my $quoted = $name =~ s/(\w+)/"$1"/gr;
    return { sql => $self->pick("SET $quoted = $value", "SET $quoted = $value", "SET LOCAL $quoted = $value",
        "RESET $quoted", "SET $quoted TO DEFAULT", "SET LOCAL $quoted TO DEFAULT",
        $self->pick('RESET ALL', "UPDATE pg_settings SET setting = $value WHERE name = '$name'",
            map { "SET $_ $quoted FROM CURRENT" } $name =~ /^app\./ ? () : qw(SESSION LOCAL)),
        "SELECT set_config('$name', " . $self->pick($value, $value, 'NULL') . ', '
            . $self->pick(qw(true false)) . ')') };
}

sub write_row { return { sql => 'INSERT INTO public.log DEFAULT VALUES' }; }
sub error { return { sql => $_[0]->pick('SELECT 1 / 0', 'SET work_mem = 1') }; }
sub discard { return { sql => 'DISCARD ' . $_[0]->pick(qw(PLANS PLANS TEMP TEMP ALL)) }; }

# A statement can also change a setting just before it calls the function.
sub first_use {
    my ($self) = @_;
    my ($use, $name, $value) = ($self->pick(@first_uses), $self->assignment);
    my $sql = $self->below(3) ? $use : $use =~ s/^SELECT/SELECT set_config('$name', $value, true),/r;
    return { sql => $sql, is_request => 1, first_use => $use };
}

sub use_of_name {
    my ($self) = @_;
    return { is_request => 1, sql => $self->pick('EXECUTE read', 'EXECUTE change', 'SELECT public.read_item()',
        'SELECT public.change_item()', 'SELECT tag FROM item', 'SELECT 2.5::amount') };
}

# Most of these hide an object of the schemas a and b.
sub temporary {
    my ($self) = @_;
    my $rows = q{AS SELECT 'temporary' AS tag, 1::float8 AS size};
    return { sql => $self->pick(("CREATE TEMP TABLE item ON COMMIT DROP $rows") x 3, "CREATE TEMP TABLE item $rows",
        "CREATE TEMP VIEW item $rows", 'CREATE TEMP TABLE other () ON COMMIT DROP', 'DROP TABLE IF EXISTS pg_temp.item',
        'CREATE DOMAIN pg_temp.amount AS int', 'DISCARD TEMP') };
}

# ---- nestings ----

sub savepoint {
    my ($self, $depth) = @_;
    return { savepoint => $self->pick('RELEASE', 'ROLLBACK TO', ''), children => $self->statements($depth) };
}

sub function {
    my ($self, $depth) = @_;
    my ($name, $value) = $self->assignment;
    my $clause = $name =~ /^(?:role|session_authorization)\z/ ? '' : qq{SET "$name" = $value};
    return { routine => $self->pick(qw(function function sql_function block procedure procedure trigger)),
        clause => $self->pick('', '', $clause, $clause, 'SECURITY DEFINER'), children => $self->statements($depth) };
}

# It is valid at the top of a request, and in procedures and DO blocks.
sub ending {
    my ($self) = @_;
    return { sql => $self->pick(qw(COMMIT COMMIT ROLLBACK)) . $self->pick('', '', ' AND CHAIN'), is_ending => 1 };
}

sub statements {
    my ($self, $depth) = @_;
    my @kinds = (@{ $self->{kinds} }, $depth < 3 ? @{ $self->{nestings} } : ());
    @kinds = grep { !/write_row|temporary/ } @kinds if $self->{only_reads};
    return [ $self->some($depth ? 3 : 4, sub { my $kind = $self->pick(@kinds); $self->$kind($depth + 1) }) ];
}

# ---- steps ----

sub transaction {
    my ($self) = @_;
    my $client = $self->below(scalar @{ $self->{ports} });
    my $begin = $self->pick('', '', 'BEGIN', 'BEGIN', 'BEGIN', 'BEGIN READ ONLY');
    $self->{only_reads} = ($begin =~ /ONLY/ || $self->{ports}[$client] eq 'read') && $self->below(8);
    my $children = $self->statements(0);
    $begin ||= 'BEGIN' if grep { defined $_->{savepoint} } @$children;
    if ($begin) {
        my $end = $self->pick(('COMMIT') x 6, 'ROLLBACK', 'COMMIT AND CHAIN', q{PREPARE TRANSACTION 'two_phase'});
        $children = [ map({ { sql => $_, is_request => 1 } } $begin), @$children, { sql => $end, is_request => 1 } ];
    }
    return { client => $client, children => $children,
        protocol => $self->pick(qw(simple simple one_query extended pipeline)), is_checked_first => !$self->below(4) };
}

sub logout { return { logout => $_[0]->below(scalar @{ $_[0]{ports} }) }; }

# docs/reference/session-state.md and docs/pooling.md list what an open session can notice of a privileged change.
sub role_change {
    my ($self) = @_;
    return { admin => 'ALTER ROLE ROLE_NAME ' . $self->pick(q{SET work_mem = '6MB'}, q{SET app.tenant = 'default'},
        q{SET "TimeZone" = 'America/Lima'}, map { "RESET $_" } qw(work_mem app.tenant "TimeZone")) } if $self->below(2);
    return { ends_sessions => 1, admin => $self->pick('GRANT tenant TO ROLE_NAME', 'REVOKE tenant FROM ROLE_NAME',
        map { "ALTER ROLE ROLE_NAME $_" } qw(SUPERUSER SUPERUSER NOSUPERUSER NOSUPERUSER INHERIT NOINHERIT),
        'SET role = tenant', 'RESET role', 'SET session_preload_libraries = plpgsql, auto_explain',
        'RESET session_preload_libraries') };
}

# These are drawn last, so that they change no other choice of a seed.
sub add_driver_habits {
    my ($self, $steps) = @_;
    my @clients = 0 .. $#{ $self->{ports} };
    my @writers = grep { $self->{ports}[$_] ne 'read' } @clients;
    for my $step (@$steps) {
        $step->{large_statement} = $self->pick(qw(at_once parsed_first)) if $step->{protocol} && !$self->below(20);
        $step->{two_phases} = $self->pick(@writers) if $step->{switchover} && @writers;
    }
    push @$steps, { first_run => $self->pick(@clients), after => $self->pick(@clients), runs => $self->below(12) };
    push @$steps, { two_phases => $self->pick(@writers) } if @writers && !$self->below(4);
    return;
}

# The script also has `ports`, the port of each client, and the first `attributes` of the role.
sub generate {
    my ($seed, $has_switchovers) = @_;
    my $self = bless { seed => $seed, draws => 0 }, __PACKAGE__;
    my $port = $self->pick(qw(write write write split split read));
    $self->{ports} = [ map { $self->below(8) ? $port : $self->pick(qw(write split read)) } 0 .. 1 + $self->below(2) ];
    $self->{settings} = [ $self->some(2, sub { $self->pick(sort(keys %values), qw(role search_path app.tenant)) }) ];
    my @subjects = ([qw(setting setting setting write_row)], [qw(temporary use_of_name use_of_name)],
        [qw(setting first_use)]);
    $self->{kinds} = [ @{ $self->pick(@subjects[ 0, 0, 0, 1, 2 ]) },
        map { @{ $self->pick(@subjects, ['error'], ['ending'], ['discard']) } } 1 .. $self->below(3) ];
    $self->{nestings} = [ $self->some(2, sub { $self->pick(qw(savepoint function)) }) ];
    my @kinds = (('transaction') x 8, $self->some(3, sub { $self->pick(qw(transaction logout role_change)) }));
    my @steps = map { my $kind = $self->pick(@kinds); $self->$kind } 1 .. 30;
    splice @steps, 5 + $self->below(20), 0, { switchover => 1 } if $has_switchovers && !$self->below(10);
    my $attributes = $self->pick(qw(NOINHERIT INHERIT SUPERUSER));
    $self->add_driver_habits(\@steps);
    return { ports => $self->{ports}, attributes => $attributes, children => \@steps };
}

# ---- SQL ----

sub body_of {
    my ($nodes, $routines) = @_;
    return join ' ', map {
        my $inner = $_->{children} && !$_->{routine} ? body_of($_->{children}, $routines) : '';
        $_->{is_request} ? ()
            : $_->{routine} ? (call_of($_, $routines) =~ s/^SELECT/PERFORM/r) . ';'
            : $_->{sql} ? ($_->{sql} =~ s/^SELECT/PERFORM/r) . ';'
            : $_->{savepoint} eq 'ROLLBACK TO' ? "BEGIN $inner RAISE 'undo'; EXCEPTION WHEN OTHERS THEN END;"
            : "BEGIN $inner EXCEPTION WHEN division_by_zero THEN END;";
    } @$nodes;
}

# Returns the statement that runs the node, and adds the definitions that it needs to `routines`, by their names.
sub call_of {
    my ($node, $routines) = @_;
    my ($kind, $body) = ($node->{routine}, body_of($node->{children}, $routines));
    my $quote = '$q' . substr(md5_hex($body), 0, 4) . '$';
    return "DO ${quote}BEGIN $body END$quote" if $kind eq 'block';
    my $name = 'generated.f' . substr md5_hex("$kind $node->{clause} $body"), 0, 10;
    my $rest = "LANGUAGE plpgsql $node->{clause} AS ${quote}BEGIN $body";
    if ($kind eq 'procedure') {
        $routines->{$name} = "CREATE PROCEDURE $name() $rest END$quote";
        return "CALL $name()";
    }
    $routines->{$name} = "CREATE FUNCTION $name() RETURNS void $rest END$quote";
    $routines->{$name} = "CREATE FUNCTION $name() RETURNS void LANGUAGE sql $node->{clause} AS $quote"
        . join('', map { "$_->{sql}; " } @{ $node->{children} }) . $quote
        if $kind eq 'sql_function' && !grep { ($_->{sql} // '') !~ /^(?:SET|RESET|INSERT)/ } @{ $node->{children} };
    return $kind eq 'trigger' ? "INSERT INTO public.at_commit VALUES ('SELECT $name()')" : "SELECT $name()";
}

# Returns the statements of these nodes. `used` has the first uses that the session has made.
sub statements_of {
    my ($nodes, $routines, $used) = @_;
    return map {
        $_->{first_use} && $used->{ $_->{first_use} }++ ? ()
            : $_->{routine} ? call_of($_, $routines)
            : $_->{sql} ? $_->{sql}
            : ('SAVEPOINT s', statements_of($_->{children}, $routines, $used),
                $_->{savepoint} ? "$_->{savepoint} s" : ());
    } @$nodes;
}

1;
