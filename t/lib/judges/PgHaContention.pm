# SPDX-License-Identifier: PostgreSQL
#
# Generated transactions that take turns on an account by a lock, and then add an entry. Whatever their order, the lock
# implies that the entries' IDs, the counts that they have read, and the balances agree. The checks use only the answers
# and the final rows.
package PgHaContention;

use strict;
use warnings;
use PgHaScript qw(interleave with_failover);

my $tables = <<'END';
CREATE TABLE account (id int PRIMARY KEY, balance int DEFAULT 0); INSERT INTO account VALUES (1), (2);
CREATE TABLE entry (id %s, name text, account int %s, amount int, balance int, earlier int);
CREATE TABLE ticket (id serial, name text); CREATE TABLE audit (id bigserial, name text);
CREATE TABLE turn (account int PRIMARY KEY); CREATE TABLE payment (account int, amount int);
CREATE FUNCTION pay() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN UPDATE account SET balance = balance + NEW.amount WHERE id = NEW.account; RETURN NULL; END';
CREATE TRIGGER pay AFTER INSERT ON payment FOR EACH ROW EXECUTE FUNCTION pay()
END
my $audit = <<'END';
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO audit (name) VALUES (NEW.name); RETURN NULL; END';
CREATE TRIGGER audit AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION audit()
END

# Each takes the account and the amount.
my @changing_locks = (
    'UPDATE account SET balance = balance + %2$d WHERE id = %1$d',
    'INSERT INTO account VALUES (%d, %d) ON CONFLICT (id) DO UPDATE SET balance = account.balance + excluded.balance',
    'INSERT INTO payment VALUES (%d, %d)',
    'WITH changed AS (UPDATE account SET balance = balance + %2$d WHERE id = %1$d RETURNING 1) TABLE changed',
    'MERGE INTO account USING (SELECT) s ON id = %d WHEN MATCHED THEN UPDATE SET balance = balance + %d',
);

sub one_of { return $_[ rand @_ ]; }
sub chance { return rand() < $_[0]; }

# How a case's transactions take turns. Each returns the statement that locks, the amount, and a statement that follows
# the entry. With a snapshot, only a change of the row makes a transaction notice its predecessor.
my %lock_of = (
    change => sub { my $amount = 1 + int rand 9; return (sprintf(one_of(@changing_locks), $_[0], $amount), $amount); },
    row => sub { ("SELECT FROM account WHERE id = $_[0] FOR " . one_of('UPDATE', 'NO KEY UPDATE'), 0) },
    key => sub { ("INSERT INTO turn VALUES ($_[0])", 0, "DELETE FROM turn WHERE account = $_[0]") },
    table => sub { ('LOCK entry IN ' . one_of('EXCLUSIVE', 'SHARE ROW EXCLUSIVE', 'ACCESS EXCLUSIVE') . ' MODE', 0) },
    none => sub { ('SELECT', 0) },
);

# Returns the steps of a transaction. Shrinking may remove it whole, or one of its optional statements.
sub transaction {
    my ($case, $session, $name, $kind) = @_;
    my $account = chance(0.8) ? 1 : 2;
    my $level = $case->{has_snapshots} ? one_of('READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE') : 'READ COMMITTED';
    my ($lock, $amount, @unlock) = $lock_of{$kind}->($account);
    my @read = map { $kind ne 'none' && chance(0.6) ? "(SELECT $_ = $account)" : 'NULL' }
        'balance FROM account WHERE id', 'count(*) FROM entry WHERE account';
    my $entry = "INSERT INTO entry (name, account, amount, balance, earlier) VALUES ('$name', $account, $amount, "
        . join(', ', @read) . ')' . (chance(0.7) ? ' RETURNING id' : '');
    my @statements = ({ sql => $lock }, { sql => $entry, table => 'entry' }, map { { sql => $_ } } @unlock);
    my @optional = ({ sql => "INSERT INTO ticket (name) VALUES ('$name') RETURNING id", table => 'ticket' },
        map { { sql => $_ } } 'SAVEPOINT s', 'SELECT FROM account WHERE id = 2', 'SELECT gen_random_uuid()');
    for my $index (grep { chance($_ ? 0.15 : 0.5) } 0 .. $#optional) {
        splice @statements, rand(@statements + 1), 0, { %{ $optional[$index] }, part => "$name $index" };
    }
    $case->{has_snapshot}{$name} = $level ne 'READ COMMITTED';
    return map { { %$_, session => $session, transaction => $name } }
        { sql => "BEGIN ISOLATION LEVEL $level" }, @statements, { sql => chance(0.9) ? 'COMMIT' : 'ROLLBACK' };
}

# A session that holds a table lock at a failover ends, so those transactions begin after it. They have a database of
# their own, because they make all of its replays fail.
sub generate {
    my ($seed) = @_;
    srand $seed;
    my @kinds = @{ one_of(['change'], ['change'], [qw(change row)], ['row'], ['key'], ['none']) };
    my $locks_table = $kinds[0] eq 'none';
    my $case = { name => "seed $seed", judge => \&judge, has_snapshots => "@kinds" eq 'change' && chance(0.5),
        database => $locks_table ? 'locking' : 'postgres' };
    $case->{setup} = [ sprintf($tables, one_of('serial PRIMARY KEY', 'bigint GENERATED ALWAYS AS IDENTITY'),
        one_of('', 'REFERENCES account')), !$locks_table && chance(0.4) ? $audit : () ];
    my @lists;
    for my $session (chance(0.6) ? qw(a b) : qw(a b c)) {
        push @lists, [ map { transaction($case, $session, "$session$_", one_of(@kinds)) } 1 .. one_of(1, 1, 2) ];
        $case->{late}{$session} = $session eq 'a' || ($session eq 'c' && chance(0.5));
    }
    my @steps = with_failover(interleave(@lists));
    my ($failover) = grep { $steps[$_]{mark} } 0 .. $#steps;
    splice @steps, $failover + 1, 0, transaction($case, 'd', 'd1', 'table') if $locks_table;
    return { %$case, steps => \@steps };
}

sub check_answers {
    my ($script, %id_of) = @_;
    my @sent = grep { $_->{step}{transaction} } $script->history;
    my %committed = map { $_->{step}{transaction} => 1 } grep { $_->{answer} eq 'COMMIT; ready I' } @sent;
    for (@sent) {
        my ($name, $table) = @{ $_->{step} }{qw(transaction table)};
        return "$name got $_->{answer}" if $_->{answer} =~ /ERROR (?!40001|25P02)|FATAL|closed/;
        next if !$table;
        my @stored = @{ $id_of{$table}{$name} // [] };
        return "$name has " . @stored . " rows in $table" if @stored != ($committed{$name} // 0);
        my ($returned) = $_->{answer} =~ /^(\d+);/;
        return "$name was told $returned, but has $stored[0]" if @stored && $returned && $returned != $stored[0];
    }
    return;
}

# A snapshot precedes all keys of its transaction, and follows the commits of all earlier holders of the account.
sub check_account {
    my ($script, $account, $final_balance, %id_of) = @_;
    my @entries = sort { $a->[0] <=> $b->[0] } grep { $_->[2] == $account } $script->rows('entry');
    my ($count, $sum, %highest) = (0, 0);
    for (@entries) {
        my ($id, $name, undef, $amount, $balance, $earlier) = @$_;
        $sum += $amount;
        return "entry $id has the balance $balance, not $sum" if $balance ne 'NULL' && $balance != $sum;
        return "entry $id has seen $earlier earlier entries, not $count" if $earlier ne 'NULL' && $earlier != $count;
        $count++;
        for my $table (qw(audit ticket)) {
            my ($own) = @{ $id_of{$table}{$name} // next };
            my $is_ordered = $table eq 'audit' || $script->case->{has_snapshot}{$name};
            return "the $table ID of entry $id is out of order" if $is_ordered && $own < ($highest{$table} // 0);
            $highest{$table} = $own if $own > ($highest{$table} // 0);
        }
    }
    return $final_balance == $sum ? () : "account $account has $final_balance, not $sum";
}

# Returns what PostgreSQL could not have produced, or nothing.
sub judge {
    my ($script) = @_;
    my %id_of;
    for my $table (qw(entry ticket audit)) {
        my %is_used;
        for ($script->rows($table)) {
            return "$table has the ID $_->[0] twice" if $is_used{ $_->[0] }++;
            push @{ $id_of{$table}{ $_->[1] } }, $_->[0];
        }
    }
    my @findings = (check_answers($script, %id_of),
        map { check_account($script, @$_, %id_of) } $script->rows('account'));
    return $findings[0] // ();
}

1;
