# SPDX-License-Identifier: PostgreSQL
#
# A cluster that can lose power. Each member has a file system on an image of its own, and a cut discards all that was
# not flushed. The second member has XFS, and the others ext4. This models neither torn sectors nor disks that ignore
# a flush.
#
#     use PgHaMounts;    # before the other modules
#     use PgHaPower;
#     my $why_not = PgHaPower::unavailable();
#     plan(skip_all => $why_not) if $why_not;
#     my $cluster = PgHaPower->new;
#     ...
#     $cluster->cut_power('paris', 'rome');    # arm_crash of PgHaCrash.pm chooses the moment
#     $cluster->start($_) for qw(paris rome);
package PgHaPower;

use strict;
use warnings;
use parent 'PgHaCrash';
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use PgHaRoot;

my $stop_file_system = abs_path(dirname(__FILE__)) . '/stop_file_system';

# Why these tests cannot run here, or undef.
sub unavailable {
    return 'power cuts need root and a mount namespace' if $> != 0 || !$ENV{PG_HA_MOUNTS};
    my $image = "$ENV{PG_HA_TMP}/try.img";
    for my $type (qw(ext4 xfs)) {
        my ($status, undef, $error) = PgHaCluster::run_command(60, qw(unshare --mount sh -ec),
            'truncate -s 300M "$0"; "mkfs.$1" -q "$0"; mount -o loop "$0" /mnt', $image, $type);
        unlink $image;
        return "power cuts need $type on loop devices: " . join ' ', split ' ', $error if $status != 0;
    }
    return;
}

sub new {
    my ($class, %options) = @_;
    my $settings = "fsync = on\n" . ($options{settings} // '');
    my $self = $class->SUPER::new(%options, files => ['boot_id.so'], settings => $settings);
    $self->{given}{preload} .= ':' . $self->dir . '/boot_id.so';
    for my $name ($self->names) {
        $self->node($name)->{data} = $self->mount_point($name) . '/data';
        $self->new_boot_id($name);
    }
    return $self;
}

sub image { return "$_[0]{dir}/$_[1].img"; }
sub mount_point { return "$_[0]{dir}/$_[1].disk"; }

sub file_system {
    my ($self, $name) = @_;
    return $name eq ($self->names)[1] ? 'xfs' : 'ext4';
}

sub before_root_is_dropped {
    my ($self) = @_;
    $self->{root} = PgHaRoot->new(sub { });    # the mounts end with the namespace
    for my $name ($self->names) {
        my @arguments = ($self->image($name), $self->mount_point($name), $self->file_system($name),
            $self->{given}{image_size} // '512M');
        $self->{root}->must_run(qw(sh -ec), <<'END', @arguments);
truncate -s "$3" "$0"
"mkfs.$2" -q "$0"
mkdir "$1"
mount -o loop "$0" "$1"
chown postgres: "$1"
END
    }
    return;
}

sub server_command {
    my ($self, $node) = @_;
    return ('env', "PG_HA_BOOT_ID=$self->{dir}/$node->{name}.boot_id",
        'PG_HA_FLUSH_DELAY=' . $self->delay_file($node->{name}), $self->SUPER::server_command($node));
}

# It has the milliseconds by which test/helpers/slow_flush.cpp delays each flush, if that library is preloaded.
sub delay_file { return "$_[0]{dir}/$_[1].delay"; }

sub new_boot_id {
    my ($self, $name) = @_;
    PgHaCluster::write_file("$self->{dir}/$name.boot_id", ++$self->{boots} . "\n");
    return;
}

# Flushes the member's whole disk. This is also the last step of init() and clone(), which flush nothing themselves.
sub write_node_settings {
    my ($self, $name, %settings) = @_;
    $self->SUPER::write_node_settings($name, %settings);
    $self->must_run('sync', '--file-system', $self->data($name));
    return;
}

# Returns (status, stdout, stderr).
sub stop_file_system {
    my ($self, $mount_point, $image) = @_;
    return $self->{root}->run(60, $stop_file_system, $mount_point, $image);
}

# These members lose power at the same moment. Afterwards their disks are mounted again, and their servers are down.
sub cut_power {
    my ($self, @names) = @_;
    my @running = grep { $self->postmaster($_) && PgHaCluster::own_processes($self->postmaster($_)) } @names;
    $self->freeze($_) for @running;
    PgHaCluster::remove_shared_memory($self->data($_)) for @names;    # while postmaster.pid is readable
    $self->stop_disks(@names);
    $self->power_off(@running) if @running;
    $self->mount_again(@names);
    return;
}

# The key of a System V segment is the data directory's inode, which is the same on each image. A server that starts
# therefore attaches the stale segments of others for a moment, and their owners would then refuse to start.
sub kill_servers {
    my ($self, @servers) = @_;
    $self->SUPER::kill_servers(@servers);
    PgHaCluster::remove_shared_memory($_->{data}) for @servers;
    return;
}

sub stop_disks {
    my ($self, @names) = @_;
    for my $name (@names) {
        my ($status, undef, $error) = $self->stop_file_system($self->mount_point($name), $self->image($name));
        $self->give_up("could not cut the power of $name: $error") if $status != 0;
    }
    return;
}

sub mount_again {
    my ($self, @names) = @_;
    for my $name (@names) {
        delete $self->node($name)->{frozen};
        $self->until_true(20, "the disk of $name is unmounted",
            sub { ($self->{root}->run(60, 'umount', $self->mount_point($name)))[0] == 0 });
        $self->{root}->must_run(qw(mount -o loop), $self->image($name), $self->mount_point($name));
        $self->disarm_crash($name);
        $self->new_boot_id($name);
    }
    return;
}

1;
