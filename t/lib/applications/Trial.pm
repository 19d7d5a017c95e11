# SPDX-License-Identifier: PostgreSQL
#
# To add an application, write a subclass of Instance.pm, and add its name and its packages to scripts/soak.
#
# Runs one application three times on one cluster: behind HAProxy, which is the control, behind a router, and behind a
# pool. All three meet the same faults at the same time. It counts for each of them:
#   lost         accepted work that has not run in the end
#   doubled      work that has run more than once
#   half-stored  work of which only a part is stored
#   exits        programs that have ended
#   errors       requests of the application's users that have failed
#   stalls       requests without an answer in time, and faults after which no new work was done in time
#   refused      commands of pg_hactl that were refused for its sessions
# A finding is a count that is higher than the control's. Lost and doubled work is compared for each kind of fault, so
# that the control's bad luck in one fault excuses nothing in another. Half-stored work is always a finding, because a
# router can prevent it where HAProxy cannot. Exits and errors are never findings, because they depend on the length of
# an outage, and on the moment at which a program meets a closed connection.
#
# Chance must not decide where a fault hits. So the users pause, each submits one piece of work, and the fault waits
# until that piece is held at the same point on all three paths. Only the rolling restart meets the running traffic.
#
# pg_ha runs with its default settings. The caller must provide a network namespace.
package Trial;

use strict;
use warnings;
use List::Util qw(all sum0);
use PgHaCluster;
use PgHaCtl;
use PgHaHaproxy;
use PgHaRouter;
use PgHaTimeouts qw(scaled);
use Software;
use Time::HiRes qw(sleep time);

# Each fault is a method.
our @faults = qw(switchover rolling_restart killed_primary killed_in_commit frozen_primary proxy_update);
our @paths = qw(haproxy router pool);
our @counts = qw(lost doubled half-stored exits errors stalls refused);

my $haproxy_port = 5000;
my $commit_seconds = 10;      # for released work to reach its commit
my $outage_seconds = 2;       # without a majority, after a kill in a commit
my $settle_seconds = 8;       # for the work of paused users to be done, unless it is lost
my $recovery_seconds = 45;    # for an application to work again
my $calm_seconds = 2;         # of running traffic between two faults

# Takes the application's `name`, and the directory of the installed `software`.
sub new {
    my ($class, %given) = @_;
    my $cluster = PgHaCluster->new(http => 1, limit => 3600, segment_mb => 16,
        settings => "max_connections = 250\npg_ha.fence_wait = -1\n");    # PgHaCluster changes that default
    $cluster->start_all;
    my $self = bless { %given, cluster => $cluster, ctl => PgHaCtl->new($cluster) }, $class;
    $self->check_defaults;
    my %port_of = $self->start_proxies;
    $self->{instances}{$_} = $self->install($_, $port_of{$_}) for @paths;
    $_->start for $self->instances;
    $cluster->give_up("$self->{name} does not work") if $self->await_work(2 * $recovery_seconds);
    $self->{errors_of_start}{$_} = $self->{instances}{$_}->logged('failed') for @paths;
    return $self;
}

sub class { return Software::class_of($_[0]{name}); }
sub instances { return @{ $_[0]{instances} }{@paths}; }
sub primary { return $_[0]{cluster}->wait_whole(120); }

sub check_defaults {
    my ($self) = @_;
    my $changed = $self->{cluster}->sql($self->primary, q{
        SELECT name FROM pg_settings WHERE name ~ '^pg_ha\.' AND source <> 'default' AND setting <> boot_val
            AND name !~ '\.(node_name|peers|port|http_port|listen_addresses|advertise_address|replication_conninfo)$'});
    return $changed eq '' || $self->{cluster}->give_up("these settings do not have their defaults: $changed");
}

sub install_router {
    my ($self) = @_;
    my $program = $self->{cluster}->dir . '/pg_ha_router';
    $self->{cluster}->must_run('install', "$self->{cluster}{bindir}/pg_ha_router", $program);
    return $program;
}

sub start_proxies {
    my ($self) = @_;
    my ($cluster, $program) = ($self->{cluster}, $self->install_router);
    my $file = $cluster->dir . '/haproxy.cfg';
    PgHaCluster::write_file($file, PgHaHaproxy::printed($cluster));
    my %modes = (router => [], pool => [ qw(--pool-mode transaction), $self->class->pool_options ]);
    $self->{routers}{$_} = PgHaRouter->new($cluster, program => [$program], options => $modes{$_}) for sort keys %modes;
    $self->{haproxy} = $cluster->start_program('haproxy_itself', $PgHaHaproxy::program, qw(-W -db -f), $file);
    $cluster->until_true(60, 'HAProxy leads to the primary',
        sub { (eval { PgHaWire->new($haproxy_port)->value('SELECT ha_is_primary()') } // '') eq 't' });
    return (haproxy => $haproxy_port, map { ($_ => $self->{routers}{$_}->port) } keys %modes);
}

sub install {
    my ($self, $path, $port) = @_;
    my ($cluster, $primary) = ($self->{cluster}, $self->primary);
    my $instance = $self->class
        ->new(cluster => $cluster, name => "behind_$path", port => $port, software => $self->{software});
    my $name = $instance->name;
    $cluster->sql($primary, $_) for "CREATE ROLE $name LOGIN", "CREATE DATABASE $name OWNER $name";
    $instance->install;
    $instance->install_hold;
    return $instance;
}

# Waits until the function is true for each instance, which it gets with the primary. Returns the remaining instances.
sub await_all {
    my ($self, $seconds, $primary, $is_reached) = @_;
    my ($end, @waiting) = (time + scaled($seconds), $self->instances);
    sleep 0.5 while (@waiting = grep { !$is_reached->($_, $primary) } @waiting) && time < $end;
    return @waiting;
}

# Waits until each instance has done work that it accepts from now on. Returns those that have not.
sub await_work {
    my ($self, $seconds) = @_;
    my %before = map { ($_->name => scalar $_->logged('accepted')) } $self->instances;
    return $self->await_all($seconds, $self->primary, sub { $_[0]->has_done_since($_[1], $before{ $_[0]->name }) });
}

# Waits until the users have paused, and their last work is done. That work may be lost, so the wait ends once a path
# has no backlog that it still reduces.
sub await_rest {
    my ($self) = @_;
    my $primary = $self->primary;
    $self->await_all($recovery_seconds, $primary, sub { $_[0]->has_paused });
    my @busy;
    do {
        my %before = map { ($_->name => scalar $_->done($primary)) } $self->instances;
        @busy = grep { $_->done($primary) > $before{ $_->name } }
            $self->await_all($settle_seconds, $primary, sub { $_[0]->has_done_since($_[1], -1) });
    } while (@busy);
    return;
}

sub pause_users {
    my ($self) = @_;
    $_->pause for $self->instances;
    return $self->await_rest;
}

# Injects the fault while one piece of work is held on each path. A path whose work does not get there has stalled.
sub strike_held_work {
    my ($self, $fault) = @_;
    $self->pause_users;
    $_->hold for $self->instances;
    $self->{stalls}{ $_->name }++
        for $self->await_all($recovery_seconds, $self->primary, sub { $_[0]->is_holding($_[1]) });
    $self->$fault;
    $_->release for $self->instances;
    sleep $self->class->aftermath_seconds;
    $self->await_rest;
    $_->resume for $self->instances;
    return;
}

# ---- the faults ----

# A refusal counts for the application that it names, and is then overridden.
sub order {
    my ($self, @arguments) = @_;
    my $ctl = $self->{ctl};
    push @arguments, '-d', $ctl->conninfo;
    my ($status, $out, $error) = $ctl->run(@arguments);
    if (my ($path) = $status != 0 ? $error =~ /error: .*\bbehind_(\w+)/ : ()) {
        $self->{refusals}{$path}++;
        ($status, $out, $error) = $ctl->run(@arguments, '--end-lock-holders');
    }
    return $status == 0 || $self->{cluster}->give_up("pg_hactl @arguments:\n$out$error");
}

sub switchover { return $_[0]->order('switchover'); }

sub rolling_restart {
    my ($self) = @_;
    my ($cluster, $files) = ($self->{cluster}, 1000 + ++$self->{restarts});
    $cluster->sql($self->primary, "SELECT ha_config_set('max_files_per_process', '$files')");
    $cluster->poll($_, 'SELECT count(*) FROM pg_settings WHERE pending_restart', 1, "$_ needs a restart")
        for $cluster->names;
    return $self->order(qw(restart --rolling --accept-unlogged-loss));
}

sub await_successor {
    my ($self, $old) = @_;
    return $self->{cluster}->wait_primary(grep { $_ ne $old } $self->{cluster}->names);
}

sub restart_as_standby {
    my ($self, $old) = @_;
    $self->await_successor($old);
    return $self->{cluster}->start($old);
}

sub killed_primary {
    my ($self) = @_;
    my $old = $self->primary;
    $self->{cluster}->kill_everything($old);
    return $self->restart_as_standby($old);
}

# The primary dies while the work waits in a commit that no standby has received. A frozen standby then delays the
# election, so that the outage always outlasts HAProxy's attempts to connect a new client.
sub killed_in_commit {
    my ($self) = @_;
    my ($cluster, $old) = ($self->{cluster}, $self->primary);
    # This sets pg_ha.min_sync_standbys on the primary until its death. Otherwise the commits would hang for only 2 s,
    # and no standby could take over afterwards.
    $cluster->keep_standbys($old);
    my @standbys = grep { $_ ne $old } $cluster->names;
    $cluster->hold_stream($old, $_) for @standbys;
    $_->release for $self->instances;
    sleep 1;    # another connection of the application may reach a commit first
    $self->await_all($commit_seconds, $old, sub { $_[0]->waits_for($_[1], 'SyncRep') });
    $cluster->freeze($standbys[0]);
    $cluster->kill_everything($old);
    sleep $outage_seconds;
    $cluster->thaw($standbys[0]);
    return $self->restart_as_standby($old);
}

sub frozen_primary {
    my ($self) = @_;
    my ($cluster, $old) = ($self->{cluster}, $self->primary);
    $cluster->freeze($old);
    $self->await_successor($old);
    sleep 10;    # HAProxy has closed its connections by then
    return $cluster->thaw($old);
}

# Each proxy starts its new program, and the former one keeps the sessions that it cannot pass on.
sub proxy_update {
    my ($self) = @_;
    my @routers = values %{ $self->{routers} };
    my $updates = sub { sum0 map { scalar(() = $_->log_text =~ /has taken over/g) } @routers };
    my $wanted = $updates->() + @routers;
    $self->install_router;
    kill 'HUP', map { $_->pid } @routers;
    kill 'USR2', $self->{haproxy};
    return $self->{cluster}->until_true(60, 'the routers are updated', sub { $updates->() == $wanted });
}

sub inject {
    my ($self, $fault) = @_;
    PgHaCluster::append($_->{dir} . '.log', "fault $fault\n") for $self->instances;
    sleep $calm_seconds;
    $self->{cluster}->wait_ready($self->primary, 120);
    if ($fault ne 'rolling_restart' && $self->class->can_hold) {
        $self->strike_held_work($fault);
    } else {
        $self->$fault;
    }
    $self->{stalls}{ $_->name }++ for $self->await_work($recovery_seconds);
    return;
}

# ---- the result ----

sub count_path {
    my ($self, $path, $primary) = @_;
    my ($instance, %runs) = $self->{instances}{$path};
    my %fault_of = $instance->faults_by_number;
    $runs{$_}++ for $instance->done($primary);
    my %harmed = (lost => [ grep { !$runs{$_} } keys %fault_of ], doubled => [ grep { $runs{$_} > 1 } keys %runs ]);
    my %by_fault;
    for my $count (keys %harmed) {
        $by_fault{ "$count in " . ($fault_of{$_} // 'other work') }++ for @{ $harmed{$count} };
    }
    return {
        accepted => scalar keys %fault_of,
        (map { ($_ => scalar @{ $harmed{$_} }) } keys %harmed),
        by_fault => \%by_fault,
        'half-stored' => $instance->count_half_stored($primary),
        exits => scalar $instance->logged('exited'),
        errors => $instance->logged('failed') - $self->{errors_of_start}{$path},
        stalls => $instance->logged('stalled') + ($self->{stalls}{ $instance->name } // 0),
        refused => $self->{refusals}{$path} // 0,
    };
}

# Stops the users, and returns the counts for each path. The work that was accepted gets some time to run.
sub count {
    my ($self) = @_;
    $self->pause_users;
    my ($primary, $end, %result) = ($self->primary, time + scaled($recovery_seconds));
    do {
        sleep 1;
        %result = map { ($_ => $self->count_path($_, $primary)) } @paths;
    } until (time > $end || all { $_->{lost} == 0 } values %result);
    return \%result;
}

sub findings {
    my ($result) = @_;
    my %judged = map { ($_ => { %{ $result->{$_}{by_fault} }, %{ $result->{$_} }{qw(half-stored stalls refused)} }) }
        @paths;
    my ($control, @routed) = @paths;
    my @findings;
    for my $path (@routed) {
        for my $count (sort keys %{ $judged{$path} }) {
            my ($own, $of_control) = map { $judged{$_}{$count} // 0 } $path, $control;
            my $limit = $count eq 'half-stored' ? 0 : $of_control;
            push @findings, "$path: $count: $own, and behind HAProxy $of_control" if $own > $limit;
        }
    }
    return @findings;
}

1;
