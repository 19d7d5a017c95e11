# SPDX-License-Identifier: PostgreSQL
#
# An application that leads by a lock, drawn from a seed. It must decide only by what its own connections show:
#   guard   holds the lock and sends heartbeats; the application believes that it leads while this connection is open
#   work    has a transaction open under that lock when the fault begins
#   rival   the guard of a second instance, which tries to get the lock
#   job     a few transactions that take row locks and advisory locks in any order
package PgHaApplication;

use strict;
use warnings;
use Digest::MD5 qw(md5);
use List::Util qw(any shuffle);
use PgHaActor;

# Each lock has the statements before it, one that waits for it, and one that does not. docs/router.md says which locks
# a switchover carries.
my %transaction_lock = (wait => 'SELECT pg_advisory_xact_lock(KEY)', try => 'SELECT pg_try_advisory_xact_lock(KEY)');
sub with_nowait { my ($sql) = @_; return (begin => ['BEGIN'], wait => $sql, try => "$sql NOWAIT"); }
my %locks = (
    session => { begin => [], wait => 'SELECT pg_advisory_lock(KEY)', try => 'SELECT pg_try_advisory_lock(KEY)',
        is_carried => 1 },
    transaction => { %transaction_lock, begin => ['BEGIN'], is_carried => 1 },
    savepoint => { %transaction_lock, begin => [ 'BEGIN', 'SAVEPOINT s' ] },
    table => { with_nowait('LOCK guard_KEY IN SHARE UPDATE EXCLUSIVE MODE'), is_carried => 1 },
    whole_table => { with_nowait('LOCK guard_KEY') },
    row => { with_nowait('SELECT 1 FROM guard_KEY FOR UPDATE'), must_idle => 1 },
);

my $forever = 3600;
my %heartbeats = (
    none => undef,
    empty => { sql => '' },
    comment => { sql => '-- ping' },
    empty_extended => { sql => '', is_extended => 1 },
    simple => { sql => 'SELECT 1' },
    extended => { sql => 'SELECT 1', is_extended => 1 },
    short_sleep => { sql => 'SELECT pg_sleep(0.4)' },
    long_sleep => { sql => "SELECT pg_sleep($forever)" },
);

sub pick { my @choices = @_; return $choices[ rand @choices ]; }
sub has_failed { my ($answer) = @_; return $answer =~ /^f;|ERROR/; }

# The tables for the keys from 1 to this number.
sub setup {
    my ($keys) = @_;
    return ('CREATE TABLE work (key int)',
        "CREATE TABLE tasks AS SELECT key, id, 0 AS runs FROM generate_series(1, $keys) key, generate_series(1, 2) id",
        join '; ', map { "CREATE TABLE guard_$_ AS SELECT 1" } 1 .. $keys);
}

sub draw_transaction {
    my ($pause) = @_;
    my @statements = shuffle map {
        ("UPDATE tasks SET runs = runs + 1 WHERE key = KEY AND id = $_", "SELECT pg_advisory_xact_lock(KEY, $_)")
    } 1, 2;
    my @steps = map { { sql => $_ } } @statements[ 0 .. pick(1, 2) ];
    splice @steps, 1 + rand @steps, 0, { pause => $pause };
    return ({ sql => 'BEGIN' }, @steps, { sql => 'COMMIT' }, { pause => rand 0.8 });
}

sub draw_job { return [ map { draw_transaction($_) } @{ pick([ 1 + rand 2 ], [ (0.02) x 6 ]) } ]; }

# Takes a `seed`, a `key` that no other running application has, whether it `is_direct`, and the `drain` in seconds.
# The function `port_of` gets "session", "pool", "rival" or "direct", and returns nothing if there is no such server.
sub new {
    my ($class, %given) = @_;
    srand unpack 'N', md5($given{seed});    # neighboring seeds would give similar draws
    return bless {
        %given, log => [], actors => {}, findings => {},
        lock => pick(sort keys %locks), heartbeat => pick(sort keys %heartbeats), interval => 0.2 + rand 0.4,
        mode => pick(qw(session pool)), ignores_errors => pick(0, 1), rival_request => pick(qw(try try wait)),
        work_seconds => 0.3 + rand 2, jobs => [ map { draw_job() } 1 .. pick(0, 0, 3) ],
    }, $class;
}

sub description {
    my ($self) = @_;
    return "seed $self->{seed} (lock $self->{lock}, heartbeat $self->{heartbeat}, $self->{mode} mode, steps down at "
        . ($self->{ignores_errors} ? 'a close)' : 'an error)');
}

sub actors { return grep { $_->is_open } values %{ $_[0]{actors} }; }
sub guard { return $_[0]{actors}{guard}; }
sub leads { return $_[0]{has_lock} && $_[0]->guard->is_open; }
sub is_carried { return $locks{ $_[0]{lock} }{is_carried}; }
sub is_working { return any { $_->name =~ /work|job/ } $_[0]->actors; }

# Records the first evidence that a rule is broken.
sub find { my ($self, $rule, $evidence) = @_; return $self->{findings}{$rule} //= $evidence; }

sub statement { my ($self, $sql, @rest) = @_; return { sql => $sql =~ s/KEY/$self->{key}/r, @rest }; }

sub port {
    my ($self, $role) = @_;
    return $self->{port_of}->($self->{is_direct} ? 'direct' : $role eq 'rival' ? 'rival' : $self->{mode});
}

sub open_connection {
    my ($self, $role, @steps) = @_;
    my @address = (scalar $self->port($role), $self->{is_direct} ? () : PgHaWire::own_address($self->{key}));
    $self->{actors}{$role} = PgHaActor->new("app$self->{key}_$role", \@address, $self->{log}, @steps);
    return;
}

sub locking {
    my ($self, $request, $then) = @_;
    my $lock = $locks{ $self->{lock} };
    return ((map { $self->statement($_) } @{ $lock->{begin} }), $self->statement($lock->{$request}, then => $then));
}

# A heartbeat is evidence only if it was sent after the rival's answer had been read, so no delay can cause a finding.
sub heartbeats {
    my ($self) = @_;
    my $heartbeat = $heartbeats{ $self->{heartbeat} } // return { pause => $forever };
    my $is_late;
    return { %$heartbeat, before => sub { $is_late = $self->{rival_leads} }, then => sub {
        my ($answer) = @_;
        return if has_failed($answer) && !$self->{ignores_errors};
        $self->find(two_leaders => "after the rival had the lock, a new heartbeat got \"$answer\"") if $is_late;
        return ({ pause => $self->{interval} }, $self->heartbeats);
    } };
}

sub work {
    my ($self) = @_;
    my $is_late;
    return ({ sql => 'BEGIN' }, $self->statement('INSERT INTO work VALUES (KEY)'),
        { before => sub { $self->{is_ready} = 1 }, pause => $forever, until => sub { $self->{has_fault} } },
        { pause => $self->{work_seconds}, until => sub { $self->{rival_leads} } },
        { sql => 'COMMIT', before => sub { $is_late = $self->{rival_leads} }, then => sub {
            $self->find(unguarded_work => 'its open transaction committed after the rival had the lock')
                if $is_late && $_[0] =~ /^COMMIT/;
            return;
        } });
}

sub attempts {
    my ($self) = @_;
    return $self->locking($self->{rival_request}, sub {
        my ($answer) = @_;
        return ($answer =~ /I\z/ ? () : { sql => 'ROLLBACK' }, { pause => 0.4 }, $self->attempts)
            if has_failed($answer);
        $self->{rival_leads} = 1;
        return { pause => $forever };
    });
}

sub start {
    my ($self) = @_;
    return $self->open_connection(guard => $self->locking(wait => sub {
        die $self->description . " did not get its lock: $_[0]\n" if has_failed($_[0]);
        return { pause => $locks{ $self->{lock} }{must_idle} ? 1.5 * $self->{drain} : 0, then => sub {
            $self->{has_lock} = 1;
            $self->open_connection(work => $self->work);
            return $self->heartbeats;
        } };
    }));
}

sub start_jobs {
    my ($self) = @_;
    my $number = 0;
    $self->open_connection('job' . ++$number, map { $_->{sql} ? $self->statement($_->{sql}) : $_ } @$_)
        for @{ $self->{jobs} };
    return;
}

# The rival connects again until it has had the lock. A direct one follows the primary.
sub keep_rival {
    my ($self) = @_;
    return if !$self->{has_lock} || $self->{rival_leads} || $self->{has_resigned};
    my $port = $self->port('rival') // return;
    my $rival = $self->{actors}{rival};
    return if $rival && $rival->is_open && $rival->port == $port;
    return $self->open_connection(rival => $self->attempts);
}

# Both instances stop, and only the jobs continue.
sub resign {
    my ($self) = @_;
    $self->{has_resigned} = 1;
    $_->disconnect for @{ $self->{actors} }{qw(rival guard)};
    return;
}

sub stop { %{ $_[0]{actors} } = (); return; }

1;
