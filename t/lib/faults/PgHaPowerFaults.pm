# SPDX-License-Identifier: PostgreSQL
#
# The faults of PgHaFaults.pm that need a cluster of PgHaPower.pm: power cuts and slow flushes.
package PgHaPowerFaults;

use strict;
use warnings;
use PgHaOperators qw(pick);

# Of one, two or all members.
sub power_cut {
    my ($self, $name, $draw) = @_;
    my $cluster = $self->{cluster};
    my @others = grep { $_ ne $name } @{ $self->{servers} };
    my @names = ($name, @{ pick($draw->(), [], [], [ pick($draw->(), @others) ], \@others) });
    $self->signal_all('STOP', @names);
    $cluster->stop_disks(@names);
    $self->signal_all('KILL', @names);
    $cluster->mount_again(@names);
    return ("power cut of @names", map { $self->start_later($_, 6 * $draw->()) } @names);
}

# From 50 ms to 2 s, on one member or on all.
sub slow_flushes {
    my ($self, $name, $draw) = @_;
    my @names = $draw->() < 0.5 ? $name : @{ $self->{servers} };
    my ($ms, $seconds) = (int(50 * 40**$draw->()), 2 + 10 * $draw->());
    my @files = map { $self->{cluster}->delay_file($_) } @names;
    PgHaCluster::write_file($_, $ms) for @files;
    return (sprintf('each flush of %s takes %d ms, for %.1f s', "@names", $ms, $seconds),
        [ $seconds, sub { unlink @files; "the disks of @names are fast again" } ]);
}

1;
