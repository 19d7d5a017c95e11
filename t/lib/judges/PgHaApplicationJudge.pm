# SPDX-License-Identifier: PostgreSQL
#
# Runs the applications of PgHaApplication.pm through one fault, each through routers and on direct connections. It
# reports these findings, unless the direct application has them too:
#   two_leaders       the application still believes that it leads, although its rival has got the lock
#   unguarded_work    a transaction that was open under the lock commits after the rival has got the lock
# It reports these in any case:
#   held              a switchover holds a client for longer than a drain
#   needless_refusal  a switchover is refused, although it can carry each lock
#   lost_lock         a switchover ends a guard that it can carry
#   stuck             a job never ends, or no instance has the lock
package PgHaApplicationJudge;

use strict;
use warnings;
use List::Util qw(all any max);
use PgHaApplication;
use PgHaCluster;
use PgHaPool;
use PgHaTimeouts qw(scaled);
use PgHaWire qw(simple);
use Time::HiRes qw(time);

# Each fault is a method.
our @faults = qw(switchover frozen_primary router_stop blocked_switchover killed_primary forced_switchover);
our $seeds_of_round = 20;    # at most

my $drain_seconds = 1;
my $tick_seconds = 0.1;

# After the drain, clients also wait until the lock holders have left and the successor has all WAL.
our $held_ticks_max = 2.5 * $drain_seconds / $tick_seconds;

# Takes the options of PgHaCluster. Without the connection check, a sleeping backend would keep its lock after a close.
sub new {
    my ($class, %options) = @_;
    my $cluster = PgHaCluster->new(%options, settings => <<"END");
pg_ha.lease_duration = '3s'
pg_ha.min_sync_standbys = 1
pg_ha.drain_timeout = '${drain_seconds}s'
pg_ha.reclaim_timeout = '5min'
max_connections = 300
client_connection_check_interval = '1s'
deadlock_timeout = 200
autovacuum = off
log_min_error_statement = panic
END
    $cluster->start_all(sub { $cluster->sql('london', $_) for PgHaApplication::setup(2 * $seeds_of_round) });
    return bless { cluster => $cluster, routers => {}, counts => {} }, $class;
}

sub counts { return $_[0]{counts}; }
sub stop { $_[0]{cluster}->end; return; }
sub applications { return @{ $_[0]{applications} }; }
sub routed { return grep { !$_->{is_direct} } $_[0]->applications; }
sub direct_session { return PgHaWire->new($_[0]->port_of('direct')); }
sub note { my ($self, $text) = @_; return push @{ $self->{log} }, [ time, "-- $text" ]; }

sub port_of {
    my ($self, $path) = @_;
    return $self->{routers}{$path}->port if $path ne 'direct';
    return $self->{primary} && $self->{cluster}->node($self->{primary})->{port};
}

# ---- time ----

sub tick {
    my ($self) = @_;
    $_->keep_rival for $self->applications;
    my $end = time + $tick_seconds;
    while (time < $end) {
        my ($readable, @actors) = ('', map { $_->actors } $self->applications);
        vec($readable, $_->descriptor, 1) = 1 for @actors;
        select $readable, undef, undef, 0;
        $_->advance(vec $readable, $_->descriptor, 1) for @actors;
        Time::HiRes::sleep($tick_seconds / 4);
    }
    return;
}

# Runs the applications until the function returns true. Returns false after so many seconds.
sub run_until {
    my ($self, $seconds, $is_done) = @_;
    for (1 .. scaled($seconds) / $tick_seconds) {
        $self->tick;
        return 1 if $is_done->();
    }
    return 0;
}

sub await {
    my ($self, $what, $is_done) = @_;
    return $self->run_until(60, $is_done) || $self->{cluster}->give_up("waited in vain until $what");
}

# Returns the old primary.
sub await_successor {
    my ($self) = @_;
    my ($cluster, $old) = ($self->{cluster}, delete $self->{primary});
    local $cluster->{asking} = 1;
    $self->await("$old has a successor",
        sub { $self->{primary} = $cluster->find_primary(grep { $_ ne $old } $cluster->names) });
    $self->note("$self->{primary} is the primary");
    return $old;
}

# ---- switchovers ----

# A client is held if its request waits inside pg_ha, or has not reached a backend. Only whole ticks count, and only
# while the old primary serves. A slow machine makes the ticks longer, but does not add any.
sub count_held_clients {
    my ($self, $observer, $since, $ticks) = @_;
    my ($served) = $observer->value(<<'END') =~ /^t\|(.*)\|/ or return;
SELECT ha_is_primary(), string_agg(application_name, ' '), pg_stat_clear_snapshot() FROM pg_stat_get_activity(NULL)
    WHERE state = 'active' AND wait_event_type IS DISTINCT FROM 'Extension'
END
    my %is_served = map { $_ => 1 } split ' ', $served;
    for my $application ($self->routed) {
        for my $actor (grep { $_->has_waited_since($since) && !$is_served{ $_->name } } $application->actors) {
            next if ++$ticks->{ $actor->name } <= $held_ticks_max;
            $application->find(held => "a client was held for over $held_ticks_max ticks of $tick_seconds s");
            $actor->note('is held');
        }
    }
    return;
}

# Returns nothing after a switchover, or the application that the refusal names. Any other refusal is no subject here.
sub try_switchover {
    my ($self, @settings) = @_;
    for (1 .. 10) {
        my $observer = delete $self->{observer} // $self->direct_session->must('BEGIN');
        my $operator = $self->direct_session->must(@settings)->put(simple('SELECT ha_switchover()'));
        my ($since, $answer, %ticks) = time;
        $self->await('the switchover has an answer', sub {
            $self->count_held_clients($observer, $since, \%ticks);
            $since = time;
            return $answer = $operator->poll_answer;
        });
        $self->{counts}{'most ticks held'} = max($self->{counts}{'most ticks held'} // 0, values %ticks);
        $self->note("ha_switchover() -> $answer " . $operator->error('M'));
        if ($answer !~ /HA008/) {
            $self->await_successor;
            return;
        }
        $self->{counts}{refusals}++;
        return $self->{applications}[ $1 - 1 ] if $operator->error('M') =~ /\bapp(\d+)_/;
        $self->await('the jobs have ended', sub { !$self->is_working });
    }
    return $self->{cluster}->give_up("no switchover succeeds: $self->{log}[-1][1]");
}

sub is_working { return any { $_->is_working } $_[0]->applications; }

# A job that has written cannot be carried, so a refusal counts only after the jobs.
sub switchover {
    my ($self) = @_;
    $_->resign for grep { !$_->is_carried } $self->applications;
    $self->try_switchover // return;
    $self->run_until(30, sub { !$self->is_working });
    my $holder = $self->try_switchover // return;
    $holder->find(needless_refusal => 'a switchover was refused for it');
    return $self->forced_switchover;
}

sub blocked_switchover {
    my ($self) = @_;
    $self->try_switchover(q{SET pg_ha.lock_holder_timeout = '6s'}) // return;
    $_->find(lost_lock => 'its guard ended in a switchover that was refused') for grep { !$_->leads } $self->routed;
    return $self->switchover;
}

sub forced_switchover {
    my ($self) = @_;
    my $holder = $self->try_switchover('SET pg_ha.end_lock_holders = on') // return;
    return $holder->find(needless_refusal => 'a switchover with pg_ha.end_lock_holders was refused for it');
}

# ---- other faults ----

sub killed_primary {
    my ($self) = @_;
    $self->{cluster}->kill_everything($self->{primary});
    return $self->{cluster}->launch($self->await_successor);
}

# The server is killed in the end, because a direct guard without a heartbeat learns nothing until then.
sub frozen_primary {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    $cluster->freeze($self->{primary});
    my $old = $self->await_successor;
    $self->run_until(30, sub { all { $_->{rival_leads} } $self->applications });
    $cluster->kill_everything($old);
    delete $cluster->node($old)->{frozen};
    return $cluster->launch($old);
}

sub router_stop {
    my ($self) = @_;
    my @pids = map { $_->pid } delete @{ $self->{routers} }{qw(session pool)};
    kill 'TERM', @pids;
    return $self->await('the routers have stopped', sub { !any { PgHaCluster::is_running($_) } @pids });
}

# ---- rounds ----

sub start_applications {
    my ($self, @seeds) = @_;
    my ($cluster, $routers) = @$self{qw(cluster routers)};
    my $primary = $self->{primary} = $cluster->wait_whole(120);
    $cluster->wait_standby_of($_, $primary) for grep { $_ ne $primary } $cluster->names;
    $cluster->poll($primary, 'SELECT obstacle IS NULL FROM ha_switchover_check()', 't', 'a switchover can begin');
    my @options = (options => [qw(--wait-timeout 120 --shutdown-timeout 5)]);
    $routers->{$_} //= PgHaRouter->new($cluster, @options) for qw(session rival);
    $routers->{pool} //= PgHaPool->new($cluster, 5 * $seeds_of_round, @options);

    # A drain neither holds an old transaction nor waits for it.
    $self->{observer} = $self->direct_session->must('BEGIN');
    my ($key, @applications) = 0;
    for my $seed (@seeds) {
        push @applications, map {
            PgHaApplication->new(seed => $seed, key => ++$key, is_direct => $_, drain => $drain_seconds,
                port_of => sub { $self->port_of(@_) })
        } 0, 1;
    }
    @$self{qw(applications log)} = (\@applications, []);
    $_->start for @applications;
    $self->await('each application leads', sub { all { $_->{is_ready} } @applications });
    $_->start_jobs for $self->routed;
    $self->tick for 1 .. 5;
    return;
}

# Returns the applications that have no single leader yet, or still work.
sub unsettled {
    my ($self, $session) = @_;
    my %has_lock = map { $_ => 1 } split /; /, $session->value(<<'END');
SELECT application_name FROM pg_locks JOIN pg_stat_get_activity(NULL) USING (pid)
    WHERE granted AND (locktype = 'advisory' OR relation::regclass::text LIKE 'guard%')
END
    return grep {
        $_->is_working || ($_->leads ? $_->{rival_leads} || !$has_lock{ $_->guard->name } : !$_->{rival_leads})
    } grep { !$_->{findings}{two_leaders} && !$_->{has_resigned} } $self->applications;
}

sub settle {
    my ($self, $fault) = @_;
    my ($session, @unsettled) = $self->direct_session;
    $self->run_until(20, sub { !(@unsettled = $self->unsettled($session)) });
    for my $application (@unsettled) {
        $application->find($application->leads && $application->{rival_leads}
            ? (two_leaders => 'the rival has the lock, and the guard stays open')
            : (stuck => 'its work does not end, or no instance has the lock'));
    }
    return if $fault !~ /switchover/;
    $_->find(lost_lock => 'its guard has ended') for grep { $_->is_carried && !$_->leads } $self->routed;
    return;
}

sub report {
    my ($self, $fault, $routed, $direct) = @_;
    $self->{counts}{"$_ directly"}++ for keys %{ $direct->{findings} };
    $self->{counts}{ $routed->leads ? 'leaders kept' : 'leaders replaced' }++ if !$routed->{has_resigned};
    my @rules = grep { $_ eq 'stuck' || !$direct->{findings}{$_} } sort keys %{ $routed->{findings} } or return;
    return join '', (map { "$_ in a $fault, " . $routed->description . ": $routed->{findings}{$_}\n" } @rules),
        map { sprintf "  %6.2f %s\n", $_->[0] - $self->{log}[0][0], $_->[1] }
        sort { $a->[0] <=> $b->[0] } @{ $self->{log} }, @{ $routed->{log} };
}

# Takes a `fault` and `seeds`, and returns a report for each application with a finding. A control can `tamper`.
sub round {
    my ($self, %given) = @_;
    my $fault = $given{fault};
    $self->start_applications(@{ $given{seeds} });
    $given{tamper}->() if $given{tamper};
    $self->note($fault);
    $_->{has_fault} = 1 for $self->applications;
    $self->$fault;
    $self->settle($fault);
    $self->{counts}{$fault}++;
    my @reports = map { $self->report($fault, $_, $self->{applications}[ $_->{key} ]) } $self->routed;
    $_->stop for $self->applications;
    return @reports;
}

1;
