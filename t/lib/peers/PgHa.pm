# SPDX-License-Identifier: PostgreSQL
#
# pg_ha: the manual setup of docs/install.md.  There is nothing but PostgreSQL to start.
package PgHa;

use strict;
use warnings;
use parent 'Cluster';

sub title { return 'pg_ha'; }
sub services { return ['postgres', "$_[0]{bindir}/postgres", '-D', $_[1]{data}]; }

sub node_settings {
    my ($self, $node) = @_;
    PgHaCluster::write_file("$node->{data}/node.conf",
        "port = $node->{port}\npg_ha.port = @{[ $node->{port} + 10 ]}\npg_ha.node_name = '$node->{name}'\n");
}

sub clone {
    my ($self, $node, $source) = @_;
    $self->order($node, 900, "$self->{bindir}/pg_basebackup", '-D', $node->{data}, qw(-h 127.0.0.1 -U postgres -c fast -p), $source->{port});
}

sub create {
    my ($self) = @_;
    my ($first, @others) = map { $self->node($_) } $self->names;
    my $peers = join ', ', map { '127.0.0.1:' . ($_->{port} + 10) } $first, @others;
    $self->initdb($first, $self->settings('pg_ha.conf', $first, PEERS => $peers), q{include 'node.conf'});
    $self->node_settings($first);
    $self->boot('n1');
    $self->sql('n1', $_) for 'CREATE EXTENSION pg_ha', 'SELECT ha_bootstrap()';
    $self->until_true(20, 'n1 is the primary', sub { $self->sql('n1', 'SELECT ha_is_primary()') eq 't' });
    for my $node (@others) {
        $self->clone($node, $first);
        $self->order($node, 10, qw(install -d -m 700), "$node->{data}.pg_ha");
        $self->order($node, 10, qw(install -m 600), "$first->{data}.pg_ha/secret", "$node->{data}.pg_ha/secret");
        $self->node_settings($node);
        $self->boot($node->{name});
    }
}

sub ready {
    my ($self, $primary) = @_;
    return $self->sql($primary, 'SELECT failover_possible AND voters = 3 AND config_in_force FROM ha_cluster') eq 't';
}

sub stop { $_[0]->try_order($_[0]->node($_[1]), 60, "$_[0]{bindir}/pg_ctl", qw(stop -m fast -D), $_[0]->node($_[1])->{data}); }
sub switch_over { $_[0]->try_sql($_[0]->node($_[1])->{port}, 'SELECT ha_switchover()'); }    # its session may end with the primary

1;
