# SPDX-License-Identifier: PostgreSQL
#
# A PgHaGray cluster whose storage can pause or slow down below the page cache, so that only flushes notice. It must
# never limit a device or a process that it has not created. These options prepare it:
#
#     pools      'own' or 'shared': the disks' images lie on a file system of each server, or on one for all
#     throttles  each server runs in a cgroup of its own
package PgHaGrayStorage;

use strict;
use warnings;
use parent 'PgHaGray';
use List::Util qw(uniq);
use PgHaCluster;
use PgHaRoot;

my @limits = qw(write_bps_device write_iops_device);

# The blkio cgroup of this process. It has no limits without version 1 of cgroups.
sub parent_cgroup {
    my ($path) = PgHaCluster::read_file('/proc/self/cgroup') =~ /^\d+:blkio:(.*)/m;
    return '/sys/fs/cgroup/blkio' . ($path // '');
}

# Why this host cannot run a cluster with these options, or nothing.
sub unavailable_with {
    my (%options) = @_;
    return 'needs the controller blkio of cgroup v1'
        if $options{throttles} && !-w parent_cgroup() . "/blkio.throttle.$limits[0]";
    return if !$options{xfs};
    my ($status, undef, $error) = PgHaCluster::run_command(60, qw(unshare --mount sh -ec),
        'mount -t tmpfs none /mnt; truncate -s 300M /mnt/disk; mkfs.xfs -q /mnt/disk; mount -o loop /mnt/disk /mnt');
    return $status == 0 ? () : "needs XFS: $error";
}

sub pool { return "$_[0]{dir}/" . ($_[0]{given}{pools} eq 'shared' ? 'pool' : "$_[1].pool"); }
sub cgroup { return $_[0]{cgroups}{ $_[1] }; }

sub image {
    my ($self, $name, $disk) = @_;
    return $self->{given}{pools} ? $self->pool($name) . "/$name.$disk.img" : $self->SUPER::image($name, $disk);
}

# A throttled process cannot be killed before its writes are done.
sub remove_cgroup {
    my ($cgroup) = @_;
    return PgHaCluster::run_command(30, qw(sh -c), <<'END', $cgroup, @limits);
for limit; do
    for device in $(cut -d' ' -f1 "$0/blkio.throttle.$limit"); do echo "$device 0" >"$0/blkio.throttle.$limit"; done
done
while [ -d "$0" ] && ! rmdir "$0"; do xargs -r kill -KILL <"$0/cgroup.procs"; sleep 0.1; done
END
}

sub before_root_is_dropped {
    my ($self) = @_;
    my @pools = $self->{given}{pools} ? uniq map { $self->pool($_) } $self->servers : ();
    my %cgroups = $self->{given}{throttles} ? map { $_ => parent_cgroup() . "/pg_ha-$$-$_" } $self->servers : ();
    $self->{cgroups} = \%cgroups;
    if (@pools || %cgroups) {
        $self->{storage_helper} = PgHaRoot->new(sub {
            PgHaCluster::run_command(20, qw(fsfreeze --unfreeze), $_) for @pools;
            remove_cgroup($_) for values %cgroups;
        });
    }
    mkdir $_ or die "$_: $!\n" for values %cgroups;
    $self->{storage_helper}->must_run(qw(sh -ec), <<'END', $_) for @pools;
truncate -s 2G "$0.img"
mkfs.ext4 -q -m 0 -b 4096 -N 64 -O ^has_journal -E nodiscard "$0.img"
mkdir "$0"
mount -o loop,noinit_itable "$0.img" "$0"
END
    return $self->SUPER::before_root_is_dropped;
}

sub spawn_as_root {
    my ($self, $node, @command) = @_;
    my $cgroup = $self->cgroup($node->{name});
    unshift @command, qw(sh -ec), 'echo $$ >"$0/cgroup.procs"; exec "$@"', $cgroup if $cgroup;
    return $self->SUPER::spawn_as_root($node, @command);
}

sub kill_all_nodes {
    my ($self) = @_;
    $self->unthrottle($_) for keys %{ $self->{throttled} // {} };
    return $self->SUPER::kill_all_nodes;
}

# The server's devices stop, and with a shared pool those of all servers.
sub pause_storage {
    my ($self, $name) = @_;
    my $pool = $self->pool($name);
    return if $self->{frozen_disks}{$pool};
    $self->{frozen_disks}{$pool} = 1;
    return $self->{root}->must_run(qw(fsfreeze --freeze), $pool);
}

sub resume_storage {
    my ($self, $name) = @_;
    my $pool = $self->pool($name);
    return if !delete $self->{frozen_disks}{$pool};
    return $self->{root}->must_run(qw(fsfreeze --unfreeze), $pool);
}

sub write_limit {
    my ($self, $name, $limit, $value) = @_;
    return $self->{storage_helper}->must_run(qw(sh -ec), 'echo "$(mountpoint -d "$0") $1" >"$2"',
        $self->disk($name, 'data'), $value, $self->cgroup($name) . "/blkio.throttle.$limit");
}

# Limits the server's writes to its data disk. $limit is one of @limits.
sub throttle {
    my ($self, $name, $limit, $per_second) = @_;
    $self->{throttled}{$name} = $limit;
    return $self->write_limit($name, $limit, $per_second);
}

sub unthrottle {
    my ($self, $name) = @_;
    return $self->write_limit($name, delete $self->{throttled}{$name}, 0);
}

1;
