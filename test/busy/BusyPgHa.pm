# SPDX-License-Identifier: PostgreSQL
#
# pg_ha with its default settings, on copies of the template.
package BusyPgHa;

use strict;
use warnings;
use mro 'c3';
use parent qw(BusyCluster PgHa);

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
    return $self->order($self->node($name), 300, "$self->{bindir}/pg_hactl", 'switchover', '-d',
        $self->conninfo($name));
}

1;
