# SPDX-License-Identifier: PostgreSQL
#
# pg_auto_failover with its monitor.
package AutoFailover;

use strict;
use warnings;
use parent 'Cluster';

sub services { return ['pg_autoctl', qw(pg_autoctl run --pgdata), $_[1]{data}]; }

sub create {
    my ($self) = @_;
    my ($port, $bindir) = @$self{qw(port bindir)};
    $ENV{PGHOST} = $self->{dir};    # for its sockets
    mkdir "$self->{dir}/home";      # it keeps its state there, by the path of the data: that has to go with this cluster
    @ENV{qw(XDG_CONFIG_HOME XDG_DATA_HOME XDG_RUNTIME_DIR)} = ("$self->{dir}/home") x 3;
    my $monitor = $self->{monitor} = { dir => "$self->{dir}/monitor", data => "$self->{dir}/monitor/data" };
    mkdir $monitor->{dir};
    $self->initdb($monitor);
    my @access = qw(--hostname 127.0.0.1 --auth trust --no-ssl);
    $self->order($monitor, 60, qw(pg_autoctl create monitor --pgdata), $monitor->{data}, '--pgport', $port, @access, '--pgctl', $self->local_only($monitor));
    PgHaCluster::append("$monitor->{data}/postgresql.conf", $self->settings('monitor.conf'));
    $self->spawn($monitor, 'pg_autoctl', qw(pg_autoctl run --pgdata), $monitor->{data});
    $self->until_true(60, 'the monitor accepts connections', sub { $self->try_sql($port, 'SELECT 1') });
    for my $node (map { $self->node($_) } $self->names) {
        $self->initdb($node) if $node->{id} == 1;    # the others are copies
        $self->order($node, 120, qw(pg_autoctl create postgres --pgdata), $node->{data}, '--pgport', $node->{port}, '--name', $node->{name}, @access,
            '--pgctl', "$bindir/pg_ctl", qw(--listen 127.0.0.1 --monitor), "postgres://autoctl_node\@127.0.0.1:$port/pg_auto_failover?sslmode=disable");
        $self->order($node, 10, qw(pg_autoctl config set --pgdata), $node->{data}, split ' ') for grep { /^\w/ } split /\n/, $self->settings('pg_autoctl.cfg');
        $self->boot($node->{name});
        $self->until_true(60, "$node->{name} accepts connections", sub { $self->try_sql($node->{port}, 'SELECT 1') });
    }
}

# A monitor would listen on all addresses, whatever its settings say.  It starts the postgres that lies beside the pg_ctl it is given.
sub local_only {
    my ($self, $monitor) = @_;
    my $own = "$monitor->{dir}/bin";
    mkdir $own;
    for my $program (grep { !m{/postgres$} } glob "$self->{bindir}/*") { symlink $program, $own . $program =~ s{.*/}{/}r or die "symlink: $!\n"; }
    PgHaCluster::write_file("$own/postgres", qq{#!/bin/sh\nexec $self->{bindir}/postgres "\$@" -h 127.0.0.1\n});
    chmod 0755, "$own/postgres";
    return "$own/pg_ctl";
}

sub ready {
    my ($self) = @_;
    return ($self->try_sql($self->{port}, q{SELECT string_agg(reportedstate::text, ' ' ORDER BY reportedstate::text) FROM pgautofailover.node
        WHERE reportedstate = goalstate AND health = 1}, 'pg_auto_failover') // '') eq 'primary secondary secondary';
}

sub stop { $_[0]->order($_[0]->node($_[1]), 90, qw(pg_autoctl stop --pgdata), $_[0]->node($_[1])->{data}); }

1;
