# SPDX-License-Identifier: PostgreSQL
#
# Patroni with etcd.
package Patroni;

use strict;
use warnings;
use parent 'Cluster';

sub title { return 'Patroni'; }
sub services { return ['patroni', 'patroni', "$_[1]{dir}/patroni.yml"]; }

sub create {
    my ($self) = @_;
    my ($client, $peer) = ($self->{port}, $self->{port} + 10);
    $self->{etcd} = { dir => "$self->{dir}/etcd" };
    mkdir $self->{etcd}{dir};
    $self->spawn($self->{etcd}, 'etcd', qw(etcd --name etcd --enable-v2 --data-dir), "$self->{etcd}{dir}/data",
        map { ("--$_->[0]", "http://127.0.0.1:$_->[1]") } ['listen-client-urls', $client], ['advertise-client-urls', $client],
        ['listen-peer-urls', $peer], ['initial-advertise-peer-urls', $peer]);
    PgHaCluster::write_file("$self->{dir}/postgresql.conf", $self->common_settings);
    for my $node (map { $self->node($_) } $self->names) {
        @$node{qw(host http_port)} = ('127.0.0.1', $node->{port} + 10);
        PgHaCluster::write_file("$node->{dir}/patroni.yml", $self->settings('patroni.yml', $node,
            HTTP => $node->{http_port}, ETCD => $client, POSTGRESQL_CONF => "$self->{dir}/postgresql.conf"));
        $self->boot($node->{name});
        $self->until_true(60, "$node->{name} accepts connections", sub { $self->try_sql($node->{port}, 'SELECT 1') });
    }
}

# In synchronous mode a standby that may take over has to be there.
sub ready {
    my ($self, $primary) = @_;
    return $self->sql($primary, q{SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))}) eq 't';
}

sub stop {
    my ($self, $name) = @_;
    my $pid = $self->node($name)->{services}{patroni};
    kill 'TERM', $pid;
    $self->until_true(60, "Patroni on $name has stopped", sub { !PgHaCluster::is_running($pid) });
}
sub switch_over { $_[0]->order($_[0]->node($_[1]), 60, qw(patronictl -c), $_[0]->node($_[1])->{dir} . '/patroni.yml', qw(switchover --force compare)); }

1;
