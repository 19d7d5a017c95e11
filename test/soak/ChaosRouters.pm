# SPDX-License-Identifier: PostgreSQL
#
# The routers of chaos.pl. It kills them, and finds the reason for each connection that their clients have lost.
# A reason counts only if docs/reference/session-state.md lists it and the clients' requests can meet it.
package ChaosRouters;

use strict;
use warnings;
use List::Util qw(any min);
use PgHaCluster;
use PgHaOperators qw(pick);
use PgHaRouter;
use Time::HiRes qw(time);

# count: the number of routers. hosts: the members that they are given. split: clients use their split ports.
sub new {
    my ($class, $cluster, %given) = @_;
    my $self = bless { cluster => $cluster, running => [], kills => [], ended => {}, %given }, $class;
    $self->restart;
    return $self;
}

sub port_of { return $_[0]{split} ? $_[1]->split_port : $_[1]->port; }

# The arguments of test/clients/appenders.py.
sub client_arguments {
    my ($self) = @_;
    return ($self->{split} ? 'split' : 'write', map { $self->port_of($_) } @{ $self->{running} });
}

# At most one router is down, so its successor gets the same ports. The long timeout leaves few outcomes unknown.
sub restart {
    my ($self) = @_;
    push @{ $self->{running} },
        PgHaRouter->new($self->{cluster}, %$self{qw(hosts split)}, wait => 0, options => [qw(--wait-timeout 60)])
        while @{ $self->{running} } < $self->{count};
    return;
}

sub add_counters {
    my ($self, $router) = @_;
    my $metrics = $router->metrics or die "$router->{name} has exited:\n" . $router->log_text;
    $self->{ended}{$1} += $2 while $metrics =~ /^pg_ha_router_sessions_ended_total\{reason="(\w+)"\} (\d+)/mg;
    $self->{work}{"$1_$2"} += $3 while $metrics =~ /^pg_ha_router_(interrupted|split)_\w+\{\w+="(\w+)"\} (\d+)/mg;
    return;
}

# A fault like those of PgHaFaults.pm: it returns its description and what follows later.
sub kill_router {
    my ($self, $which, $downtime) = @_;
    return if @{ $self->{running} } < $self->{count};
    my ($router, $began) = (pick($which, @{ $self->{running} }), time);
    $self->add_counters($router);
    kill 'KILL', $router->pid;
    $self->{cluster}->until_true(20, "$router->{name} has exited", sub { !PgHaCluster::is_running($router->pid) });
    push @{ $self->{kills} }, { port => $self->port_of($router), began => $began, ended => time };
    $self->{running} = [ grep { $_ != $router } @{ $self->{running} } ];
    return ("kill -9 of $router->{name}", [ 3 * $downtime, sub { $self->restart; 'start a router' } ]);
}

# Takes the clients' output, and for each reason the most connections that the faults can have closed. Returns the
# closed connections by reason, and the findings.
sub closed_connections {
    my ($self, $output, %allowed) = @_;
    $self->add_counters($_) for @{ $self->{running} };
    my (%closed, $by_routers);
    while ($output =~ /^closed (\d+) (\S+) (\S+) (\w+) ([01])$/mg) {
        my ($port, $opened, $at, $sqlstate, $commits_with_rows) = ($1, $2, $3, $4, $5);
        $allowed{outcome_unknown} += $commits_with_rows;    # the rows may never have arrived
        if (any { $_->{port} == $port && $opened <= $_->{ended} && $at >= $_->{began} } @{ $self->{kills} }) {
            $closed{router_killed}++;
        }
        elsif (any { $sqlstate eq $_ } qw(none 57P03 HA011)) { $by_routers++; }
        else { $closed{ $sqlstate eq '57P01' ? 'backend_terminated' : "error_$sqlstate" }++; }
    }
    for my $reason (grep { $self->{ended}{$_} } keys %{ $self->{ended} }) {
        $closed{$reason} = $self->{ended}{$reason};
        $by_routers -= min($by_routers // 0, $closed{$reason});
    }
    $closed{no_reason} = $by_routers if $by_routers;
    my @unexpected =
        grep { $_ ne 'router_killed' && $_ ne 'no_server' && $closed{$_} > ($allowed{$_} // 0) } sort keys %closed;
    return (\%closed, map { "$closed{$_} connections were closed: $_" } @unexpected);
}

# Interrupted requests by outcome, and split transactions by what a standby did. Call closed_connections() first.
sub work { return $_[0]{work}; }

1;
