# SPDX-License-Identifier: PostgreSQL
#
# A Cluster (t/lib/peers) whose servers start as copies of a loaded template.  Its constructor also takes `template`,
# a data directory, and `buffers` in MB.  Polls go through open sessions, because a new psql costs CPU that the
# servers need.
package BusyCluster;

use strict;
use warnings;
use mro 'c3';
use parent 'Cluster';
use PgHaSession;

sub wal_keep_size { return '1GB'; }

sub common_settings {
    my ($self) = @_;
    return $self->next::method . $self->settings('../../../../test/bench/busy.conf', undef,
        BUFFERS => $self->{buffers}, WAL_KEEP_SIZE => $self->wal_keep_size);
}

# The copy includes the template's pg_wal, so that it is as full as on a server that has run for a while.
sub initdb {
    my ($self, $node, @settings) = @_;
    $self->order($node, 900, qw(cp -a), $self->{template}, $node->{data});
    PgHaCluster::append("$node->{data}/postgresql.conf", join "\n", '', $self->common_settings, @settings, '');
    return;
}

sub log_of {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    my ($service) = $self->services($node);
    return "$node->{dir}/$service->[0].log";
}

sub name_at {
    my ($self, $address) = @_;
    return (grep { $self->addresses($_) eq $address } $self->names)[0];
}

sub conninfo {
    my ($self, $name) = @_;
    return 'host=127.0.0.1 port=' . $self->node($name)->{port} . ' user=postgres dbname=postgres';
}

# ---- questions ----

# Returns the answer, or nothing if the statement or the connection has failed.  The next call then reconnects.
sub try_ask {
    my ($self, $name, $query) = @_;
    my $session = $self->{sessions}{$name} //= PgHaSession->new($self, $self->conninfo($name));
    my $answer = $session->ask("$query;\n\\echo failed: :ERROR\n", 300) // 'timeout';
    return $answer if $answer =~ s/\n?failed: false\z//;
    $self->{last_error} = $answer;
    delete $self->{sessions}{$name};
    PgHaCluster::is_running($session->{pid}) ? $session->end : $session->leave;
    return;
}

# For statements that can be repeated: the first try may find a session that a fault has ended.
sub ask {
    my ($self, $name, $query) = @_;
    return $self->try_ask($name, $query) // $self->try_ask($name, $query)
        // die "on $name: $query\n$self->{last_error}\n";
}

# ---- faults ----

# Kills PostgreSQL's processes, but no agent.  They are stopped first, so that none notices the death of another.
sub crash {
    my ($self, $name) = @_;
    my @victims = PgHaCluster::family($self->postmaster($name));
    kill $_, @victims for qw(STOP KILL);
    return;
}

# Called at the first write after a crash.  The server has to stay down until `restart`.
sub hold_down { return; }

sub wait_down {
    my ($self, $name) = @_;
    return $self->until_true(300, "$name is down", sub { !$self->servers($name) });
}

sub restart {
    my ($self, $name) = @_;
    return $self->boot($name);
}

1;
