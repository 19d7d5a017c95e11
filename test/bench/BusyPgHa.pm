# SPDX-License-Identifier: PostgreSQL
#
# pg_ha with its default settings, on copies of the template.
package BusyPgHa;

use strict;
use warnings;
use mro 'c3';
use parent qw(BusyCluster PgHa);
use Harness qw(now);

# pg_basebackup leaves out the old and the recycled segments, which the other tools' standbys get with the template.
sub clone {
    my ($self, $node, $source) = @_;
    $self->next::method($node, $source);
    my @missing = grep { !-e "$node->{data}/pg_wal/" . s{.*/}{}r } glob "$source->{data}/pg_wal/" . '[0-9A-F]' x 24;
    $self->order($node, 900, qw(cp -a), @missing, "$node->{data}/pg_wal") if @missing;
    return;
}

# Unlike `boot`, this does not poll with psql until the server accepts connections.
sub restart {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    return $self->spawn($node, @{ $self->services($node) });
}

sub switch_over {
    my ($self, $name) = @_;
    return $self->order($self->node($name), 300, "$self->{bindir}/psql", '-Xc', 'SELECT ha_switchover()',
        $self->conninfo($name));
}

# Of a server that has crashed. The copy is flushed, so that no later measure pays for it.
sub copy_crashed {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    $self->order($node, 900, 'sh', '-c', 'cp -a data crashed && rm -rf crashed/pg_replslot/* && sync -f .');
    return;
}

# Returns the seconds until that copy accepts connections, without pg_ha.
sub recover_copy {
    my ($self, $name) = @_;
    my $node = $self->node($name);
    my @pg_ctl = ("$self->{bindir}/pg_ctl", qw(-D crashed -t 600));
    my $start = now();
    $self->order($node, 600, @pg_ctl, 'start', '-o', "-c shared_preload_libraries= -p $self->{port}");
    my $seconds = now() - $start;
    $self->order($node, 600, @pg_ctl, qw(stop -m immediate));
    $self->order($node, 600, qw(rm -r crashed));
    return $seconds;
}

1;
