# SPDX-License-Identifier: PostgreSQL
#
# What operators do to a cluster that works, at any time and over one another, for test/soak/chaos.pl: the part of PgHaFaults.pm
# that damages nothing.  Orders run in the background; one that is refused has changed nothing.
#
# What an order has changed for good, tidy_up() takes back when the storm is over.
package PgHaOperators;

use strict;
use warnings;
use Exporter qw(import);
use PgHaCluster;
use PgHaCtl;
use POSIX ();

our @EXPORT_OK = qw(pick);

sub pick {
    my ($number, @from) = @_;
    return $from[ int($number * @from) ];
}

# ---- statements ---------------------------------------------------------------------------------------------

# Answers go to a file.
sub ask {
    my ($self, $name, $sql, $limit) = @_;
    return 0 if $self->is_witness($name);
    my $cluster = $self->{cluster};
    my $node = $cluster->node($name);
    my $pid = fork() // die "fork: $!";
    return 1 if $pid;
    open STDIN, '<', '/dev/null';
    open STDOUT, '>>', "$cluster->{dir}/statements.log";
    open STDERR, '>&', \*STDOUT;
    $| = 1;
    print scalar(localtime), " $name: $sql\n";
    exec 'timeout', $limit // 20, "$cluster->{bindir}/psql", qw(-XAtq -v VERBOSITY=verbose -h), $node->{host}, '-p', $node->{port},
        qw(-U postgres -d postgres -c), $sql
        or POSIX::_exit(127);
}

sub switchover {
    my ($self, $name, $draw) = @_;
    my $target = pick($draw->(), 'to the best', grep { $_ ne $name } @{ $self->{servers} });
    $self->ask($name, $target eq 'to the best' ? 'SELECT ha_switchover()' : "SELECT ha_switchover('$target')") or return;
    return ("switchover on $name, $target");
}

sub pause {
    my ($self, $name, $draw) = @_;
    $self->ask($name, 'SELECT ha_pause()') or return;
    return ("pause on $name", [ 10 * $draw->(), sub { $self->ask($name, 'SELECT ha_resume()'); "resume on $name" } ]);
}

# Without accept_data_loss: an election by order, in a pause, or nothing.
sub failover {
    my ($self, $name) = @_;
    $self->ask($name, 'SELECT ha_failover()') or return;
    return ("ha_failover() on $name");
}

sub empty_sync_rule {
    my ($self, $name, $draw) = @_;
    my $how = pick($draw->(), q{SET synchronous_standby_names = ''}, 'RESET synchronous_standby_names', 'RESET ALL', q{SET synchronous_standby_names = 'nobody'});
    $self->ask($name, "ALTER SYSTEM $how") && $self->ask($name, 'SELECT pg_sleep(0.05), pg_reload_conf()') or return;
    return ("ALTER SYSTEM $how on $name");
}

# ---- settings of servers --------------------------------------------------------------------------------------

my @settings = (
    [ 'pg_ha.min_sync_standbys' => 1 ], [ 'pg_ha.min_sync_standbys' => 2 ], [ 'pg_ha.heartbeat_interval' => q{'30ms'} ],
    [ 'pg_ha.failover_priority' => 0 ], [ 'pg_ha.failover_priority' => 500 ], [ 'pg_ha.retention_size' => q{'1MB'} ],
    [ 'pg_ha.retention_size' => 0 ], [ 'wal_keep_size' => 0 ], [ 'restart_after_crash' => 'off' ], [ 'pg_ha.trace' => 'on' ],
    [ 'pg_ha.lease_duration' => q{'700ms'} ], [ 'pg_ha.lease_duration' => q{'3s'} ], [ 'synchronous_standby_names' => q{''} ],
    [ 'recovery_min_apply_delay' => q{'1s'} ], [ 'max_wal_size' => q{'32MB'} ], [ 'wal_receiver_timeout' => q{'1s'} ],
    [ 'wal_sender_timeout' => q{'1s'} ], [ 'checkpoint_timeout' => q{'30s'} ],
);
sub settings {
    my ($self, $name, $draw) = @_;
    return if $self->is_witness($name);
    my ($setting, $value) = @{ pick($draw->(), @settings) };
    my $everywhere = $draw->() < 0.5;
    return $self->change($setting, $value, 10 * $draw->(), $everywhere ? @{ $self->{servers} } : $name);
}

sub vote {
    my ($self, $name, $draw) = @_;
    return if $self->is_witness($name);
    return $self->change('pg_ha.voter', 'off', 12 * $draw->(), $name);
}

sub change {
    my ($self, $setting, $value, $seconds, @names) = @_;
    $self->set($_, $setting, $value) for @names;
    return ("$setting = $value on @names", [ $seconds, sub { $self->set($_, $setting) for @names; "$setting as before on @names" } ]);
}

sub set {
    my ($self, $name, $setting, $value) = @_;
    my $all = $self->{settings}{$name} //= {};
    if (defined $value) { $all->{$setting} = $value; }
    else { delete $all->{$setting}; }
    $self->{cluster}->write_node_settings($name, %$all);
    kill 'HUP', $self->{cluster}->postmaster($name) if $self->is_up($name);
}

# ---- pg_hactl ---------------------------------------------------------------------------------------------------

# What it says follows, and then, if it was obeyed, what `done` answers.
sub order {
    my ($self, $words, $done) = @_;
    my $log = "$self->{cluster}{dir}/order-" . ++$self->{orders}{given};
    my $pid = $self->{ctl}->start($log, @$words);
    push @{ $self->{orders}{pids} }, $pid;
    return [ 0.3, sub { $self->hear($pid, $log, $words->[0], $done) } ];
}
sub running_orders { return @{ $_[0]{orders}{pids} } = grep { PgHaCluster::is_running($_) } @{ $_[0]{orders}{pids} }; }

sub hear {
    my ($self, $pid, $log, $verb, $done) = @_;
    return (undef, [ 0.3, sub { $self->hear($pid, $log, $verb, $done) } ]) if PgHaCluster::is_running($pid);
    my @said = split /\n/, PgHaCluster::read_file($log);
    my ($error) = grep { /error:/ } @said;
    return "$verb: $error" if defined $error;
    ++$self->{orders}{obeyed};
    return ("$verb: $said[0]", $done ? $done->() : ());
}
sub through_any { return ('-d', $_[0]{ctl}->conninfo); }

my @of_cluster = qw(lease_duration=3s lease_duration=auto heartbeat_interval=50ms min_sync_standbys=1 min_sync_standbys=2 retention_size=16MB retention_time=2s);
sub cluster_setting {
    my ($self, undef, $draw) = @_;
    my $setting = pick($draw->(), @of_cluster);
    return ("pg_hactl set $setting", $self->order([ 'set', $setting, $self->through_any ]));
}

# What a storm has changed of them, as a part of a query.
sub changed_settings {
    my ($self) = @_;
    return "ha_settings JOIN (VALUES ('lease_duration', '$self->{lease_setting}'), ('heartbeat_interval', '200ms'), ('min_sync_standbys', '-1'),"
        . " ('retention_size', '10GB'), ('retention_time', '1d')) u (name, usual) USING (name) WHERE value <> usual";
}

# ---- members that leave and come -----------------------------------------------------------------------------------

# One is taken for lost.  It is a member until it was silent for a lease, and joins again when it is started.
sub removal {
    my ($self, $name, $draw) = @_;
    return unless $self->is_up($name);
    $self->halt($name, 'fast');
    my $pause = 2 * ($self->{lease_setting} eq 'auto' ? 2 : $self->{lease}) + 0.5;
    return ("stop $name, to remove it", [ $pause, sub { (undef, $self->order([ 'remove', $name, $self->through_any ])) } ],
        $self->start_later($name, $pause + 2 + 5 * $draw->()));
}

# A restart as an update needs it.  Where there are two versions, it changes the version.
sub update {
    my ($self, $name) = @_;
    return unless $self->is_up($name);
    $self->halt($name, 'fast');
    $self->{cluster}->node($name)->{wanted} = 0;
    return ("stop $name for an update", [ 0.1, sub { $self->start_updated($name) } ]);
}

sub start_updated {
    my ($self, $name) = @_;
    return (undef, [ 0.1, sub { $self->start_updated($name) } ]) if $self->is_up($name);
    $self->run_release($name, !$self->{runs_old}{$name}) if $self->{last_release} && !$self->is_witness($name);
    $self->launch($name);
    return "start $name" . ($self->{runs_old}{$name} ? ', which runs the last release now' : '');
}

# From its next start on.
sub run_release {
    my ($self, $name, $last) = @_;
    my $cluster = $self->{cluster};
    my $bindir = $last ? $self->{last_release} : $cluster->{bindir};
    $cluster->node($name)->{command} = [ "$bindir/postgres", '-D', $cluster->data($name) ];
    $self->{runs_old}{$name} = $last;
}

# A new server is a copy of a member, and leaves when the storm is over.
sub new_server {
    my ($self, $name) = @_;
    my ($cluster, $ctl, $new) = @$self{qw(cluster ctl guest)};
    return if $self->is_witness($name) || -e $cluster->data($new);
    my $host = $cluster->node($new)->{host};
    my @addresses = map { ('-c', "$_=$host") } qw(listen_addresses pg_ha.listen_addresses pg_ha.advertise_address);
    return ("clone $new from $name", $self->order([ $ctl->clone($new, $ctl->conninfo($name), @addresses) ], sub {
        $cluster->write_node_settings($new);
        $self->launch($new);
        return;
    }));
}

# ---- the end of a storm ----------------------------------------------------------------------------------------------

# On the primary, again and again until everybody is home.
sub tidy_up {
    my ($self, $primary) = @_;
    $self->{cluster}->try_sql($primary, 'SELECT ha_set(name, usual) FROM ' . $self->changed_settings, 10);
    $self->see_off($primary) if -e $self->{cluster}->data($self->{guest}) && !$self->running_orders;
}

# Nothing else does that, and each rewind adds 16 MB or more: docs/failover.md, "Rewind and re-clone".
sub remove_diverged_wal {
    my ($self) = @_;
    $self->{cluster}->must_run('rm', '-rf', map { $self->{cluster}->state_directory($_) . '/diverged' } @{ $self->{servers} });
}

# The guest has the newest commits, too.  So it stays until others have them, and its data until it is no member any more.
sub see_off {
    my ($self, $primary) = @_;
    my ($cluster, $guest) = @$self{qw(cluster guest)};
    my $query = "SELECT failover_possible, EXISTS (SELECT FROM ha_members WHERE name = '$guest') FROM ha_cluster";
    my ($status, $answer) = $cluster->try_sql($primary, $query, 5);
    return if $status != 0;
    my ($safe, $member) = map { $_ eq 't' } split /\|/, $answer;
    if ($primary eq $guest) { $cluster->try_sql($guest, 'SELECT ha_switchover()', 20) if $safe; }
    elsif ($self->is_up($guest)) {
        return unless $safe || !$member;
        $self->halt($guest, 'fast');
        $cluster->node($guest)->{wanted} = 0;
    }
    elsif ($member) { $cluster->try_sql($primary, "SELECT ha_remove_member('$guest')", 10); }
    else { $cluster->must_run('rm', '-rf', $cluster->data($guest), $cluster->state_directory($guest)); }
}

1;
