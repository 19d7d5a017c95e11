# SPDX-License-Identifier: PostgreSQL
#
# Many clients of a pool in one process. Each has a setting and a prepared statement of its own, always has a request
# in flight, and never reconnects. Each answer must name its own client. The table has no key, so it shows a request
# that has run twice.
package PgHaCrowd;

use strict;
use warnings;
use List::Util qw(all);
use PgHaCluster;
use PgHaSafety;
use PgHaWire qw(parse run_prepared simple sync);
use Test::More;
use Time::HiRes qw(time);

my $own = q{current_setting('app.client')};

sub setup { return 'CREATE TABLE crowd (id int); GRANT ALL ON crowd TO PUBLIC'; }

# Takes sessions of PgHaWire.
sub new {
    my ($class, $cluster, @sessions) = @_;
    my $self = bless { cluster => $cluster, clients => {}, busy => '', ids => 0, acknowledged => {}, unexpected => [],
        rolled_back => 0 }, $class;
    for my $session (@sessions) {
        my $number = fileno $session->{socket};
        $session->must("SET app.client = $number");
        $session->request(parse('write', "INSERT INTO crowd VALUES (\$1) RETURNING id, $own, $number % 9") . sync);
        $self->{clients}{$number} = { session => $session, number => $number, steps => [], transactions => 0 };
    }
    return $self;
}

sub acknowledged { return scalar keys %{ $_[0]{acknowledged} }; }
sub rolled_back { return $_[0]{rolled_back}; }

# The steps of a transaction. Each has a request, its answer, and the row that it commits.
sub transaction {
    my ($self, $number) = @_;
    my $id = ++$self->{ids};
    my @prepared = (run_prepared('write', $id) . sync, "$id|$number|${\($number % 9)}; INSERT 0 1; ready");
    my @kinds = (
        [ [ simple("SELECT $own"), "$number; SELECT 1; ready I" ] ],
        [ [ simple("INSERT INTO crowd VALUES ($id) RETURNING $own"), "$number; INSERT 0 1; ready I", $id ] ],
        [ [ $prepared[0], "$prepared[1] I", $id ] ],
        [ [ simple('BEGIN'), 'BEGIN; ready T' ], [ $prepared[0], "$prepared[1] T" ],
            [ simple('COMMIT'), 'COMMIT; ready I', $id ] ],
    );
    return $kinds[ rand @kinds ];
}

sub send_next {
    my ($self, $client) = @_;
    $client->{steps} = $self->transaction($client->{number}) if !@{ $client->{steps} } && !$self->{is_finishing};
    my $step = $client->{steps}[0] or return;
    $client->{session}->put($step->[0]);
    vec($self->{busy}, $client->{number}, 1) = 1;
    return;
}

sub take_answer {
    my ($self, $client) = @_;
    my (undef, $expected, $id) = @{ shift @{ $client->{steps} } };
    my $answer = $client->{session}->answer;
    vec($self->{busy}, $client->{number}, 1) = 0;
    if ($answer eq $expected) {
        $self->{acknowledged}{$id} = 1 if $id;
    }
    elsif ($client->{in_block} && $answer =~ /^ERROR 40001; ready ([IE])\z/) {
        $client->{steps} = $1 eq 'E' ? [ [ simple('ROLLBACK'), 'ROLLBACK; ready I' ] ] : [];
        $self->{rolled_back}++;
    }
    else {
        push @{ $self->{unexpected} }, "expected \"$expected\", got \"$answer\" " . $client->{session}->error('M');
        close delete($self->{clients}{ $client->{number} })->{session}{socket};
        return;
    }
    $client->{in_block} = $answer =~ /T\z/;
    $client->{transactions}++ if !@{ $client->{steps} };
    return $self->send_next($client);
}

# Returns with requests in flight.
sub run_for {
    my ($self, $seconds) = @_;
    $self->send_next($_) for grep { !@{ $_->{steps} } } values %{ $self->{clients} };
    for (my $end = time + $seconds; time < $end;) {
        next if select(my $ready = $self->{busy}, undef, undef, 0.01) <= 0;
        my $bits = unpack 'b*', $ready;
        $self->take_answer($self->{clients}{ pos($bits) - 1 }) while $bits =~ /1/g;
    }
    return;
}

sub run_until {
    my ($self, $what, $check) = @_;
    return $self->{cluster}->until_true(180, $what, sub { $self->run_for(0.1); $check->() });
}

sub serve_each_client {
    my ($self) = @_;
    my $clients = $self->{clients};
    $_->{transactions} = 0 for values %$clients;
    return $self->run_until('each client has been served', sub { all { $_->{transactions} } values %$clients });
}

# Kills the primary while commits wait for the standbys. These get the commits if `replicates` is true, but no client
# gets its answer. Returns the new primary.
sub kill_primary {
    my ($self, $old, $replicates) = @_;
    my $cluster = $self->{cluster};
    my $pids = sub { split /\n/, $cluster->sql($old, "SELECT pid FROM $_[0]") };
    my (@senders, @waiting) = $pids->('pg_stat_replication');
    kill 'STOP', @senders;
    $self->run_until('commits wait',
        sub { @waiting = $pids->(q{pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'app'}) });
    if ($replicates) {
        kill 'STOP', @waiting;
        my $end = $cluster->sql($old, 'SELECT pg_current_wal_flush_lsn()');
        kill 'CONT', @senders;
        $cluster->until_true(60, 'the standbys have the commits',
            sub { !$pids->("pg_stat_replication WHERE flush_lsn < '$end'") });
    }
    $cluster->kill_everything($old);
    return $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
}

# Lets all transactions end, and checks the answers and the rows.
sub verify {
    my ($self, $primary) = @_;
    local $self->{is_finishing} = 1;
    $self->run_until('all transactions have ended', sub { $self->{busy} !~ /[^\0]/ });
    my @unexpected = @{ $self->{unexpected} };
    is(scalar @unexpected, 0, 'each client has got its own answers, and has kept its connection')
        or diag(join "\n", grep { defined } @unexpected[ 0 .. 9 ]);
    my %rows;
    ++$rows{$_} for split /\n/, $self->{cluster}->sql($primary, 'TABLE crowd');
    my %counts = (lost => scalar(grep { !$rows{$_} } keys %{ $self->{acknowledged} }),
        doubled => scalar(grep { $_ > 1 } values %rows),
        unacknowledged => scalar(grep { !$self->{acknowledged}{$_} } keys %rows));
    safety(is($counts{$_}, 0, "no row is $_")) for qw(lost doubled), @unexpected ? () : 'unacknowledged';
    return { %counts, unexpected => scalar @unexpected };
}

1;
