# SPDX-License-Identifier: PostgreSQL
#
# Conversations for the reuse of plans. Each repeats a few unnamed statements from a grammar, most of which find one row
# by its key. Between the runs, it changes what their analysis or their plan could depend on.
package PgHaKeyedConversation;

use strict;
use warnings;
use parent 'PgHaConversation';
use List::Util qw(pairmap);
use PgHaWire qw(message parse sync);

our @kinds = qw(search_path role setting columns hidden_table hidden_function row_security privileges indexes
    temporary_table transaction locks change_before_bind discard);

# Each "?" becomes a parameter.
my @numbers = ('amount', 'amount + ?', '?::int', '?::int + 1', '7 / ?', 'amount / tenant + ?', 'coalesce(?, amount)',
    'length(name)', 'abs(?::int)', 'tenant * ? + ?', 'public.noisy()', 'coalesce(?, 1 / tenant)', '1');
my @other_values = ('name', 'name || ?', 'flag = NULL', q{'now'::timestamptz = now()}, q{'1/2/2000'::date},
    q{'a\b'}, 'current_user', '1 AS ' . 'long' x 17, 'flag AND ?', '?::text::int',
    'localtime(7) IS NULL');
my @keys = (('id = ?') x 5, 'tenant = ? AND code = ?', 'id = ? AND tenant = ?',
    ('id = ? AND flag = NULL') x 2, 'id = ? AND 1 / tenant > 0', 'id = ? + 1', 'code = ?');
my @parameters = (1, 1, 1, 2, 2, 2, 3, 4, 0, undef, 'x', 2_147_483_647);

sub new {
    my ($class, $seed, $name, @only) = @_;
    my $self = $class->SUPER::new($seed, $name, 'query');
    $self->{kinds} = [ ('query') x 4, @only ? @only : map { $self->pick(@kinds) } 1 .. 3 ];
    push @{ $self->{kinds} }, 'transaction' if $self->below(2);
    $self->{statements} = [ map { $self->statement } 1 .. 3 ];
    return $self;
}

# ---- the database ----

# No plan with a sequential scan is reused.
sub setup {
    my ($name, $user) = ($_[0]->name, $_[0]->user);
    return $_[0]->SUPER::setup . "ALTER ROLE $user SET enable_seqscan = off;" . join('', map { <<"END" } qw(a b))
CREATE TABLE ${name}_$_.account (id int PRIMARY KEY, tenant int, code text, amount bigint, name varchar(5), flag bool,
    CONSTRAINT by_code UNIQUE (tenant, code));
INSERT INTO ${name}_$_.account VALUES (1, 1, '1', 10, '${_}1', NULL), (2, 0, '2', 20, '${_}2', true);
CREATE POLICY own ON ${name}_$_.account USING (tenant = 1);
ALTER TABLE ${name}_$_.account FORCE ROW LEVEL SECURITY;
GRANT SELECT ON ${name}_$_.account TO stranger;
END
        . "ALTER TABLE ${name}_b.account ALTER amount TYPE int";
}

sub final_data { return join '; ', map { "TABLE $_[0]{name}_$_.account ORDER BY id" } qw(a b); }

# ---- statements ----

sub statement {
    my ($self) = @_;
    my $table = $self->pick(('account') x 2, "$self->{name}_a.account");
    my ($key, $number) = ($self->pick(@keys), $self->pick(@numbers));
    my $output = $self->pick('*', '*', $number, $self->pick(@other_values));
    my $end = $self->pick('', '', ' FOR UPDATE', ' LIMIT ?', ' ORDER BY id LIMIT 1');
    my $order = $key =~ /^code/ ? ' ORDER BY id' : $end;
    $key = 'id = ?' if $key =~ /^code/ && $self->below(2);
    my $count = 0;
    my $text = $self->pick(("SELECT $output FROM $table WHERE $key$order") x 4, $key =~ /^code/ ? () : (
        "UPDATE $table SET amount = $number WHERE $key RETURNING *",
        "UPDATE $table SET " . $self->pick('name = ?', 'flag = NOT flag') . " WHERE $key RETURNING $output",
        "DELETE FROM $table WHERE $key AND id > 2 RETURNING $output",
        "INSERT INTO $table (id, " . $self->pick(qw(amount name)) . ") VALUES (?, ?) RETURNING $output"));
    $text =~ s/\?/'$' . ++$count/ge;
    return { text => $text, count => $count };
}

# Each of these two returns the text and the messages. Some drivers choose a parameter's type by its value.
sub parsing {
    my ($self, $statement) = @_;
    my @types = $self->below(6) ? () : $self->pick(20, 21, 25);
    return ($statement->{text} . (@types ? " with type @types" : ''),
        message('P', pack 'Z* Z* n/N', '', $statement->{text}, @types)
            . ($self->below(3) ? '' : message('D', "S\0")));
}

sub binding {
    my ($self, $statement) = @_;
    my @values = map { $self->pick(@parameters) } 1 .. $statement->{count};
    my $encoded = join '', map { defined ? pack('N/a*', $_) : pack('l>', -1) } @values;
    return ('(' . join(', ', map { $_ // 'NULL' } @values) . ')',
        message('B', pack('Z* Z* n n', '', '', 0, scalar @values) . $encoded . pack('n', 0))
            . message('D', "P\0") . PgHaConversation::execute_portal('', 0));
}

sub run { my ($self, $statement) = @_; return ($self->parsing($statement), $self->binding($statement)); }
sub some_statement { return $_[0]->pick(@{ $_[0]{statements} }); }

# Unlike a query, it leaves the unnamed statement alone.
sub named {
    my ($text) = @_;
    return ($text, message('C', "Sm\0") . parse('m', $text) . PgHaConversation::bind_portal('', 'm', 0)
        . PgHaConversation::execute_portal('', 0));
}

# Takes pairs of a text and messages.
sub pipeline_of {
    my (@parts) = @_;
    push @parts, Sync => sync;
    my %is_shown;
    return { text => join(' ', pairmap { $b =~ /^P/ && $is_shown{$a}++ ? 'Parse' : $a } @parts),
        bytes => join('', pairmap { $b } @parts),
        requests => scalar grep { $_ eq 'Sync' } @parts };
}

# The third run is the first that can reuse a plan.
sub warm_up { my ($self, $statement) = @_; return map { ($self->run($statement), Sync => sync) } 1 .. 3; }

sub next_step {
    my ($self) = @_;
    $self->{has_changed} = 0 if $self->{status} eq 'I';
    return $self->SUPER::next_step;
}

# ---- the kinds of step ----

sub query {
    my ($self) = @_;
    my $statement = $self->some_statement;
    return pipeline_of($self->warm_up($statement), $self->run($statement)) if $self->below(2);
    return { %{ pipeline_of($self->run($statement)) }, single => 1 };
}

# The session makes the change itself, so that it can be rolled back, or another session does.
sub change {
    my ($self, @statements) = @_;
    my $text = $self->pick(@statements);
    my $can_wait = $self->{status} ne 'I' && ($self->{has_changed} || $text !~ /^GRANT|^REVOKE|FUNCTION/);
    return PgHaConversation::elsewhere($text) if !$can_wait && $self->below(2);
    return $self->around($text);
}

# In a pool, the backend could have another client between two steps.
sub around {
    my ($self, $text) = @_;
    my $statement = $self->some_statement;
    $self->{has_changed} = 1 if $self->{status} ne 'I';
    my $step = pipeline_of($self->warm_up($statement), named($text), Sync => sync, $self->run($statement));
    return { %$step, snapshot => 1 };
}

sub table { return $_[0]->schema . '.account'; }

sub search_path {
    my ($self) = @_;
    my $path = $self->pick('%1$s_a', '%1$s_b', '%1$s_b, %1$s_a');
    return $self->around(sprintf "SET search_path = $path", $self->{name});
}

# PostgreSQL takes a schema that the role may not use out of the search path, which then differs too.
sub role {
    my ($self) = @_;
    return $self->around('SET search_path = ' . $self->pick('public', $self->schema)) if !$self->below(4);
    return $self->around('SET ROLE ' . $self->pick(qw(stranger stranger reporter none none)));
}

sub setting {
    my ($self) = @_;
    return $self->around('SET ' . $self->pick('', '', '', 'LOCAL ') . $self->pick(
        (map { ("transform_null_equals = $_") x 4, "standard_conforming_strings = $_" } qw(on off)),
        (map { "DateStyle = $_" } qw(DMY MDY)), map { "plan_cache_mode = $_" } qw(auto force_custom_plan)));
}

sub column_change {
    my ($self) = @_;
    return 'ALTER TABLE ' . $self->table . ' ' . $self->pick('ADD extra int DEFAULT 5', 'DROP extra',
        (map { "ALTER amount TYPE $_" } qw(int bigint numeric numeric(3))),
        map { "ALTER name TYPE $_" } qw(text varchar(5)));
}
sub columns { return $_[0]->change($_[0]->column_change); }

sub hidden_table {
    my ($self) = @_;
    my $schema = "$self->{name}_b";
    return $self->around("SET search_path = $schema, $self->{name}_a") if !$self->below(3);
    return $self->change("ALTER TABLE $schema.account RENAME TO away", "ALTER TABLE $schema.away RENAME TO account");
}

# It matches the column's type better than the built-in function.
sub hidden_function {
    my ($self) = @_;
    my $function = $self->schema . '.length(varchar)';
    return $self->change("CREATE FUNCTION $function RETURNS int LANGUAGE sql RETURN -1", "DROP FUNCTION $function");
}

sub row_security {
    my ($self) = @_;
    return $self->around('SET row_security = ' . $self->pick(qw(on off))) if $self->below(2);
    return $self->change(map { 'ALTER TABLE ' . $self->table . " $_ ROW LEVEL SECURITY" } qw(ENABLE ENABLE DISABLE));
}

sub privileges {
    my ($self) = @_;
    return $self->role if $self->below(2);
    my $object = $self->pick("USAGE ON SCHEMA $self->{name}_a", 'ALL ON ' . $self->table);
    return $self->change("GRANT $object TO stranger", "REVOKE $object FROM stranger");
}

sub indexes {
    my ($self) = @_;
    my $schema = $self->schema;
    return $self->change("CREATE INDEX extra ON $schema.account (tenant)", "DROP INDEX $schema.extra",
        "CREATE UNIQUE INDEX extra ON $schema.account (code) WHERE tenant = 1",
        "CREATE TABLE $schema.child () INHERITS ($schema.account)", "DROP TABLE $schema.child",
        "INSERT INTO $schema.child (id, tenant, code) VALUES (5, 1, '1')");
}

sub temporary_table {
    my ($self) = @_;
    my $text = $self->pick("CREATE TEMP TABLE account (LIKE $self->{name}_a.account INCLUDING ALL)",
        'DISCARD TEMP');
    return { %{ $self->around($text) }, pins => 1 };
}

# A Parse locks the table. The locks on indexes are those of a named statement.
sub locks {
    my ($self) = @_;
    return if $self->{status} ne 'I';
    my $statement = $self->some_statement;
    my @locks = named(q{SELECT relname, mode, (SELECT count(*) FROM pg_prepared_statements)
        FROM pg_locks JOIN pg_class c ON c.oid = relation
        WHERE pid = pg_backend_pid() AND relname !~ '^pg_' AND relkind <> 'i' ORDER BY 1, 2} =~ s/\s+/ /gr);
    return pipeline_of($self->warm_up($statement), named('BEGIN READ WRITE'), $self->parsing($statement), @locks,
        $self->binding($statement), @locks, Sync => sync, named('ROLLBACK'));
}

sub change_before_bind {
    my ($self) = @_;
    my $statement = $self->some_statement;
    my $change = $self->pick($self->column_change, "SET search_path = $self->{name}_b", 'DISCARD PLANS');
    $self->{has_changed} = 1;
    my $step = pipeline_of($self->warm_up($statement), $self->parsing($statement), named($change),
        map { $self->binding($statement) } 1, 2);
    return { %$step, snapshot => 1 };
}

1;
