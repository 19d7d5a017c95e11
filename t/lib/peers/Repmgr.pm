# SPDX-License-Identifier: PostgreSQL
#
# repmgr with repmgrd.
package Repmgr;

use strict;
use warnings;
use parent 'Cluster';

sub services {
    my ($self, $node) = @_;
    return ['postgres', "$self->{bindir}/postgres", '-D', $node->{data}, '-p', $node->{port}],
        ['repmgrd', "$self->{bindir}/repmgrd", '-f', "$node->{dir}/repmgr.conf", '--daemonize=false', '--pid-file', "$node->{dir}/repmgrd.pid"];
}
sub repmgr {
    my ($self, $node, @words) = @_;
    $self->order($node, 120, "$self->{bindir}/repmgr", '-f', "$node->{dir}/repmgr.conf", @words);
}

sub create {
    my ($self) = @_;
    my ($first, @others) = map { $self->node($_) } $self->names;
    PgHaCluster::write_file("$_->{dir}/repmgr.conf", $self->settings('repmgr.conf', $_)) for $first, @others;
    $self->initdb($first, "listen_addresses = '127.0.0.1'", $self->settings('repmgr.postgresql.conf'));
    $self->start_server($first);
    {
        local $ENV{PGOPTIONS} = '-c synchronous_commit=local';    # there is no standby yet
        $self->repmgr($first, qw(primary register));
    }
    for my $node (@others) {
        $self->repmgr($node, qw(-h 127.0.0.1 -U postgres -d postgres -p), $first->{port}, qw(standby clone --fast-checkpoint));
        $self->start_server($node);
        $self->repmgr($node, qw(standby register));
    }
    $self->boot($_) for $self->names;
}

sub start_server {
    my ($self, $node) = @_;
    my ($postgres) = $self->services($node);
    $self->spawn($node, @$postgres);
    $self->until_true(60, "$node->{name} accepts connections", sub { $self->try_sql($node->{port}, 'SELECT 1') });
}

sub ready {
    my ($self, $primary) = @_;
    return $self->sql($primary, q{SELECT count(*) FROM repmgr.nodes WHERE active AND (type = 'primary') = (node_name = '} . $primary . q{')}) == 3;
}

sub stop { $_[0]->try_order($_[0]->node($_[1]), 60, "$_[0]{bindir}/pg_ctl", qw(stop -m fast -D), $_[0]->node($_[1])->{data}); }

# What its documentation asks an operator to do with an old primary.
sub bring_back {
    my ($self, $old, $new) = @_;
    my $node = $self->node($old);
    $self->stop($old);
    $self->sql($new, 'CHECKPOINT');    # or pg_rewind takes the new primary's timeline for the old one
    $self->repmgr($node, 'node', 'rejoin', '-d', "host=127.0.0.1 port=@{[ $self->node($new)->{port} ]} user=postgres dbname=postgres", '--force-rewind');
}

1;
