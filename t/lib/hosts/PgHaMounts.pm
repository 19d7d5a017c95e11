# SPDX-License-Identifier: PostgreSQL
#
# Mounts of a test's own, where root may make them: `use PgHaMounts` before PgHaCluster starts the test file once more in a
# mount namespace, and removes the directory that was mounted in when it has passed.  Elsewhere the file runs as it is.
package PgHaMounts;

use strict;
use warnings;
use PgHaNamespaces;

sub import {
    return if $> != 0 || $ENV{PG_HA_MOUNTS};
    return if system('unshare --mount --ipc --propagation private mount -t tmpfs none /mnt 2>/dev/null') != 0;    # a container, a chroot
    local $ENV{PG_HA_MOUNTS} = 1;
    local $ENV{PG_HA_PORT_LOCKS} = $ENV{PG_HA_PORT_LOCKS} // PgHaNamespaces::temporary_directory();    # ports are shared with all others
    # New file systems repeat their inodes, from which PostgreSQL takes its System V keys.
    PgHaNamespaces::run_again(qw(--mount --ipc --propagation private));
}

sub possible { return $ENV{PG_HA_MOUNTS}; }

# A small file system that belongs to the servers' user; as long as the test is root.
sub small_file_system {
    my ($path, $size) = @_;
    my ($uid, $gid) = (getpwnam 'postgres')[2, 3];
    mkdir $path or die "$path: $!\n";
    system('mount', '-t', 'tmpfs', '-o', "size=$size,mode=0700,uid=$uid,gid=$gid", 'pg_ha', $path) == 0 or die "mount $path\n";
}

# The clusters that the test makes from now on share a file system of this size, if it can mount one.
sub use_small_volume {
    my ($size) = @_;
    return if !possible();
    $ENV{PG_HA_TMP} .= '/volume';
    return small_file_system($ENV{PG_HA_TMP}, $size);
}

1;
