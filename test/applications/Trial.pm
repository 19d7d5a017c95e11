# SPDX-License-Identifier: PostgreSQL
#
# Runs one application three times on one cluster: behind HAProxy, which is the control, behind a router, and behind a
# pool. All three meet the same faults at the same time. It counts for each of them:
#   lost     accepted work that has not run in the end
#   doubled  work that has run more than once
#   exits    programs that have ended
#   errors   requests of the application's users that have failed
#   stalls   requests without an answer in time, and faults after which no new work was done in time
#   refused  commands of pg_hactl that were refused for its sessions
# A finding is a count that is higher than the control's. The caller must provide a network namespace.
package Trial;

use strict;
use warnings;
use List::Util qw(all any sum0);
use PgHaCluster;
use PgHaCtl;
use PgHaHaproxy;
use PgHaRouter;
use PgHaTimeouts qw(scaled);
use Software;
use Time::HiRes qw(sleep time);

# Each fault is a method.
our @faults = qw(switchover rolling_restart killed_primary frozen_primary proxy_update);
our @paths = qw(haproxy router pool);
our @counts = qw(lost doubled exits errors stalls refused);

my $haproxy_port = 5000;
my $stall_seconds = 1.8;      # commits hang so long before a kill
my $recovery_seconds = 45;    # for an application to work again
my $calm_seconds = 3;         # between two faults

# Takes the application's `name`, the directory of the installed `software`, and `defaults` for no settings of its role.
sub new {
    my ($class, %given) = @_;
    my $cluster = PgHaCluster->new(http => 1, limit => 3600, segment_mb => 16,
        settings => "max_connections = 250\npg_ha.min_sync_standbys = 1\n");
    $cluster->start_all;
    my $self = bless { %given, cluster => $cluster, ctl => PgHaCtl->new($cluster) }, $class;
    my %port_of = $self->start_proxies;
    $self->{instances}{$_} = $self->install($_, $port_of{$_}) for @paths;
    $_->start for $self->instances;
    $cluster->give_up("$self->{name} does not work") if $self->await_work(2 * $recovery_seconds);
    $self->{errors_of_start}{$_} = $self->{instances}{$_}->logged('failed') for @paths;
    return $self;
}

sub instances { return @{ $_[0]{instances} }{@paths}; }
sub primary { return $_[0]{cluster}->wait_whole(120); }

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
    my %modes = (router => [], pool => [qw(--pool-mode transaction --pool-size 20 --max-backends 40)]);
    $self->{routers}{$_} = PgHaRouter->new($cluster, program => [$program], options => $modes{$_}) for sort keys %modes;
    $self->{haproxy} = $cluster->start_program('haproxy_itself', $PgHaHaproxy::program, qw(-W -db -f), $file);
    $cluster->until_true(60, 'HAProxy leads to the primary',
        sub { (eval { PgHaWire->new($haproxy_port)->value('SELECT ha_is_primary()') } // '') eq 't' });
    return (haproxy => $haproxy_port, map { ($_ => $self->{routers}{$_}->port) } keys %modes);
}

sub install {
    my ($self, $path, $port) = @_;
    my ($cluster, $primary) = ($self->{cluster}, $self->primary);
    my $instance = Software::class_of($self->{name})
        ->new(cluster => $cluster, name => "behind_$path", port => $port, software => $self->{software});
    my $name = $instance->name;
    $cluster->sql($primary, $_) for "CREATE ROLE $name LOGIN", "CREATE DATABASE $name OWNER $name",
        map {"ALTER ROLE $name SET $_"} $self->{defaults} || $path eq 'haproxy' ? () : $instance->settings;
    $instance->install;
    return $instance;
}

# Waits until each instance has done work that it accepts from now on. Returns the paths of those that have not.
sub await_work {
    my ($self, $seconds) = @_;
    my %accepted_before = map { ($_ => scalar $self->{instances}{$_}->logged('accepted')) } @paths;
    my ($primary, $end, @waiting) = ($self->primary, time + scaled($seconds), @paths);
    while (@waiting && time < $end) {
        sleep 1;
        @waiting = grep {
            my %is_done = map { ($_ => 1) } $self->{instances}{$_}->done($primary);
            my @accepted = $self->{instances}{$_}->logged('accepted');
            !any { $is_done{$_} } @accepted[ $accepted_before{$_} .. $#accepted ];
        } @waiting;
    }
    return @waiting;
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
    return $self->order(qw(restart --rolling));
}

sub await_successor {
    my ($self, $old) = @_;
    return $self->{cluster}->wait_primary(grep { $_ ne $old } $self->{cluster}->names);
}

sub killed_primary {
    my ($self) = @_;
    my ($cluster, $old) = ($self->{cluster}, $self->primary);
    $cluster->hold_stream($old, $_) for grep { $_ ne $old } $cluster->names;
    sleep $stall_seconds;
    $cluster->kill_everything($old);
    $self->await_successor($old);
    return $cluster->start($old);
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
    sleep $calm_seconds + rand;
    $self->{cluster}->wait_ready($self->primary, 120);
    PgHaCluster::append($_->{dir} . '.log', "----- $fault\n") for $self->instances;
    $self->$fault;
    $self->{stalls}{$_}++ for $self->await_work($recovery_seconds);
    return;
}

# ---- the result ----

# Returns the counts for each path. The work that was accepted by now gets some time to run.
sub count {
    my ($self) = @_;
    my %accepted = map { ($_ => [ $self->{instances}{$_}->logged('accepted') ]) } @paths;
    my ($primary, $end, %result) = ($self->primary, time + scaled($recovery_seconds));
    do {
        sleep 1;
        for my $path (@paths) {
            my ($instance, %runs) = $self->{instances}{$path};
            $runs{$_}++ for $instance->done($primary);
            $result{$path} = {
                accepted => scalar @{ $accepted{$path} },
                lost => scalar(grep { !$runs{$_} } @{ $accepted{$path} }),
                doubled => scalar(grep { $_ > 1 } values %runs),
                exits => scalar $instance->logged('exited'),
                errors => $instance->logged('failed') - $self->{errors_of_start}{$path},
                stalls => $instance->logged('stalled') + ($self->{stalls}{$path} // 0),
                refused => $self->{refusals}{$path} // 0,
            };
        }
    } until (time > $end || all { $_->{lost} == 0 } values %result);
    return \%result;
}

sub findings {
    my ($result) = @_;
    my ($control, @routed) = @paths;
    return map {
        my $path = $_;
        map {"$path: $_ $result->{$path}{$_}, but behind HAProxy $result->{$control}{$_}"}
            grep { $result->{$path}{$_} > $result->{$control}{$_} } @counts;
    } @routed;
}

1;
