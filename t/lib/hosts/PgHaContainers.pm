# SPDX-License-Identifier: PostgreSQL
#
# Each server in a container of its own: namespaces for processes, mounts and IPC, in which it is process 1.  Needs root.
package PgHaContainers;

use strict;
use warnings;
use parent -norequire, 'PgHaCluster';
use PgHaCluster;
use PgHaMachine;
use PgHaNamespaces;
use PgHaRoot;

my @namespaces = qw(--mount --pid --ipc --uts --fork --kill-child --mount-proc);

sub unavailable { return PgHaNamespaces::unavailable(@namespaces, 'true'); }

sub before_root_is_dropped {
    my ($self) = @_;
    PgHaCluster::write_file("$self->{dir}/run", "set -e\ndir=$self->{dir}/machine\nmount -t tmpfs none /run\n"
        . PgHaMachine::holding_pg_rewind() . "exec \"\$@\"\n");
    $self->{root} = PgHaRoot->new(sub { });
}

sub volume { return "$_[0]{dir}/$_[1].volume"; }

# For pg_hactl run, which searches the parent of its data directory for other databases.
sub make_volumes {
    my ($self) = @_;
    for my $name ($self->names) {
        mkdir $self->volume($name) or die "mkdir: $!\n";
        $self->node($name)->{data} = $self->volume($name) . '/main';
    }
}

# The next start of this container runs pg_hactl run with these further variables and arguments, and has a new log.
sub describe_run {
    my ($self, $name, $variables, @arguments) = @_;
    my $node = $self->node($name);
    my $sockets = join ',', $node->{setup_sockets} // (), $self->{dir};    # a new server is set up below the first one
    my @settings = (qw(listen_addresses=127.0.0.1 pg_ha.listen_addresses=127.0.0.1 fsync=off),
        "unix_socket_directories=$sockets", "pg_ha.port=$node->{peer_port}", "pg_ha.node_name=$name");
    $node->{log} = "$self->{dir}/$name." . ++$node->{starts} . '.log';
    $node->{command} = [
        'env', "PGDATA=$node->{data}", 'PG_HA_HOSTS=' . $self->addresses($self->names),
        "PG_HA_HOST=127.0.0.1:$node->{port}", "POSTGRES_PASSWORD=$ENV{PGPASSWORD}", @$variables,
        "$self->{bindir}/pg_hactl", 'run', (map { ('-c', $_) } @settings), @arguments ];
    return;
}

sub container {
    my ($self, @command) = @_;
    return ('unshare', @namespaces, 'sh', "$self->{dir}/run", qw(setpriv --reuid=postgres --regid=postgres --init-groups --), @command);
}

sub spawn {
    my ($self, $node) = @_;
    my $outside = $self->{root}->spawn($node->{log}, $self->container($self->server_command($node)));
    my $pid;
    $self->until_true(20, "$node->{name}'s container runs", sub {
        ($pid) = grep { (PgHaMachine::inner_pid($_) // 0) == 1 && (stat "/proc/$_")[4] == $> } PgHaCluster::family($outside);
        return $pid || !PgHaCluster::is_running($outside);
    });
    return $pid // $outside;    # it may have ended already
}

sub outer_pid {
    my ($self, $inner, $name) = @_;
    my ($pid) = grep { (PgHaMachine::inner_pid($_) // 0) == $inner } PgHaCluster::family($self->postmaster($name));
    return $pid;
}

sub zombies {
    my ($self, $name) = @_;
    return grep { ((PgHaCluster::process_state($_))[0] // '') eq 'Z' } PgHaCluster::family($self->postmaster($name));
}

1;
