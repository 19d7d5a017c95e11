# SPDX-License-Identifier: PostgreSQL
#
# Patroni as t/lib/peers/fast sets it up, in synchronous mode.  It adopts three copies of the template.
package BusyPatroni;

use strict;
use warnings;
use mro 'c3';
use parent qw(BusyCluster Patroni);

# Patroni takes wal_keep_size only from its own configuration, and creates no roles in a server that it adopts.
sub settings {
    my ($self, $file, @more) = @_;
    my $text = $self->next::method($file, @more);
    return $text if $file ne 'patroni.yml';
    my $size = $self->wal_keep_size;
    $text =~ s/^( +)use_slots: .*\n\K/$1parameters: {wal_keep_size: $size}\n/m or die "$file lacks use_slots\n";
    return $text =~ s/username: \w+/username: postgres/gr;
}

# pg_rewind reports how much it copies only with --progress, which Patroni does not pass.
sub wrap_pg_rewind {
    my ($self) = @_;
    my ($real, $own) = ($self->{bindir}, "$self->{dir}/bin");
    mkdir $own or die "$own: $!\n";
    symlink $_, $own . s{.*/}{/}r or die "$own: $!\n" for grep { !m{/pg_rewind$} } glob "$real/*";
    PgHaCluster::write_file("$own/pg_rewind", qq{#!/bin/sh\nexec '$real/pg_rewind' "\$@" --progress\n});
    chmod 0755, "$own/pg_rewind";
    $self->{bindir} = $own;
    return;
}

sub create {
    my ($self) = @_;
    $self->wrap_pg_rewind;
    $self->initdb($self->node($_)) for $self->names;
    PgHaCluster::write_file($self->node($_)->{data} . '/standby.signal', '') for qw(n2 n3);
    return $self->next::method;
}

# The agent has given up the leader key by now.  Left alone, it would rewind its server while the throughput is being
# measured, which the other tools' old primaries do not do.
sub hold_down {
    my ($self, $name) = @_;
    $self->signal_all('STOP', $name);
    $self->{held} = 1;
    return;
}

sub wait_down {
    my ($self, $name) = @_;
    return $self->{held} || $self->next::method($name);
}

sub restart {
    my ($self, $name) = @_;
    return delete $self->{held} ? $self->signal_all('CONT', $name) : $self->boot($name);
}

1;
