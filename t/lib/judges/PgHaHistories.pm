# SPDX-License-Identifier: PostgreSQL
#
# Runs the cases of PgHaContention.pm and PgHaIsolation.pm under transaction replay, behind one router with a pool and
# one without. All cases of a round share one change of the primary. A case that its judge rejects is shrunk.
#
# It leaves out the isolation tests with advisory locks, LOCK, VACUUM, roles, timeouts or sequences. No case has a
# commit in flight; t/router/outcomes.pl covers that.
package PgHaHistories;

use strict;
use warnings;
use List::Util qw(first uniq);
use PgHaCluster;
use PgHaRouter;
use PgHaScript qw(advance);
use PgHaWire;

# Takes the options of PgHaCluster.
sub new {
    my ($class, %options) = @_;
    my $cluster = PgHaCluster->new(%options, settings => <<'END');
pg_ha.lease_duration = '2s'
pg_ha.min_sync_standbys = 1
pg_ha.end_lock_holders = on
pg_ha.on_lost_transaction = error
max_connections = 300
max_locks_per_transaction = 128
max_wal_size = 128MB
log_min_error_statement = panic
END
    $cluster->start_all(sub { $cluster->sql('london', 'CREATE DATABASE locking') });
    my @routers = map { PgHaRouter->new($cluster, options => [ qw(--wait-timeout 100), @$_ ]) }
        [], [qw(--pool-mode transaction --pool-size 120)];
    return bless { cluster => $cluster, routers => \@routers, primary => $cluster->wait_whole, counts => {} }, $class;
}

sub counts { return $_[0]{counts}; }
sub stop { $_[0]{cluster}->end; return; }

# The outcomes of both routers' replays.
sub replays {
    my ($self) = @_;
    my %count;
    for my $metrics (map { $_->metrics } @{ $self->{routers} }) {
        $count{$1} += $2 while $metrics =~ /^pg_ha_router_replays_total\{outcome="(\w+)"\} (\d+)/mg;
    }
    return \%count;
}

sub port { return $_[0]{cluster}->node($_[0]{primary})->{port}; }

sub admin {
    my ($self, $database) = @_;
    return $self->{admins}{$database} //= PgHaWire->new($self->port, database => $database);
}

sub start {
    my ($self, $case, $address_of) = @_;
    return PgHaScript->new($case, sub { $self->admin(@_) }, $address_of);
}

sub run_directly {
    my ($self, @cases) = @_;
    my @scripts = map { $self->start($_, sub { $self->port }) } @cases;
    advance($self->admin('postgres'), 'end', @scripts);
    $self->{counts}{'direct executions'} += @scripts;
    return map { $_->finish } @scripts;
}

# A long one keeps the paused scripts from becoming lock holders, and a short one spares the switchover its wait.
sub set_drain_timeout {
    my ($self, $value) = @_;
    $self->admin('postgres')->must("ALTER SYSTEM SET pg_ha.drain_timeout = '$value'", 'SELECT pg_reload_conf()');
    return $self->{cluster}->poll($self->{primary}, 'SHOW pg_ha.drain_timeout', $value, "a drain takes $value");
}

sub change_primary {
    my ($self, $fault) = @_;
    my ($cluster, $old) = @$self{qw(cluster primary)};
    $self->set_drain_timeout('100ms');
    delete $self->{admins};
    $fault eq 'failover' ? $cluster->kill_everything($old) : $cluster->switch_over($old);
    $self->{primary} = $cluster->wait_primary(grep { $_ ne $old } $cluster->names);
    $cluster->launch($old) if $fault eq 'failover';
    $self->{counts}{"${fault}s"}++;
    return;
}

# A round has a `fault`, "failover" or "switchover", the index of its `late` router, and the `mode` of the replay.
sub run {
    my ($self, $round, @cases) = @_;
    my ($late, $early) = @{ $self->{routers} }[ $round->{late}, 1 - $round->{late} ];
    my $primary = $self->{cluster}->wait_whole(120);
    delete $self->{admins} if $primary ne $self->{primary};
    $self->{primary} = $primary;
    $self->set_drain_timeout('5s');
    my @scripts;
    for my $case (@cases) {
        push @scripts, $self->start($case,
            sub {
                my $router = $case->{late}{ $_[0] } ? $late : $early;
                return ($router->port, 'pg_ha.replay_transactions' => $round->{mode}, from => PgHaWire::own_address());
            });
    }
    advance($self->admin('postgres'), 'failover', @scripts);
    kill 'STOP', $late->pid;
    $self->change_primary($round->{fault});
    advance($self->admin('postgres'), 'resume', @scripts);
    kill 'CONT', $late->pid;
    advance($self->admin('postgres'), 'end', @scripts);
    return map { $_->finish } @scripts;
}

sub finding_of {
    my ($self, $script) = @_;
    return $script->{finding} = $script->case->{judge}->($script, sub { $self->run_directly(@_) });
}

# Returns the case without each of its transactions and optional parts, and without some random sets of them.
sub smaller_cases {
    my ($case) = @_;
    my $units_of = sub { map { defined $_[0]{$_} ? "$_ $_[0]{$_}" : () } qw(transaction part) };
    my @units = uniq map { $units_of->($_) } @{ $case->{steps} };
    srand @units;
    my (%is_listed, @cases);
    for my $removed ((map { [$_] } @units), map { [ grep { rand() < 0.4 } @units ] } 1 .. 60) {
        my %is_removed = map { $_ => 1 } @$removed;
        my @steps = grep { !grep { $is_removed{$_} } $units_of->($_) } @{ $case->{steps} };
        push @cases, { %$case, steps => \@steps } if @$removed && @steps > 3 && !$is_listed{"@steps"}++;
    }
    @cases = sort { @{ $a->{steps} } <=> @{ $b->{steps} } } splice @cases, 0, 30;
    return @cases;
}

# Each attempt takes one change of the primary.
sub shrink {
    my ($self, $round, $script) = @_;
    for (1 .. $round->{shrinks} // 8) {
        my @cases = smaller_cases($script->case) or last;
        $script = (first { $self->finding_of($_) } $self->run($round, @cases)) // last;
    }
    return $script;
}

# Returns a report for each rejected case. The first one is shrunk, in at most `shrinks` attempts.
sub round {
    my ($self, $round, @cases) = @_;
    my @rejected = grep { $self->finding_of($_) } $self->run($round, @cases);
    $self->{counts}{cases} += @cases;
    $round->{on_finding}->() if @rejected && $round->{on_finding};
    $rejected[0] = $self->shrink($round, $rejected[0]) if @rejected;
    return map { $_->case->{name} . ", $round->{fault}, $round->{mode}: $_->{finding}\n" . $_->text . "\n" } @rejected;
}

1;
