# SPDX-License-Identifier: PostgreSQL
#
# Finds out whether a test can make namespaces here, and runs it again in them. It loads no other module of the tests,
# because some tests enter their namespaces before they load PgHaCluster.
package PgHaNamespaces;

use strict;
use warnings;
use File::Path qw(remove_tree);
use File::Temp qw(tempdir);
use IPC::Open3 qw(open3);

# Tries unshare(1) with these arguments. Returns the reason for a skip in one line, or nothing if the command works.
sub unavailable {
    my (@arguments) = @_;
    return 'namespaces need root' if $> != 0;
    my $pid = open3(my $in, my $out, undef, qw(timeout 60 unshare), @arguments);
    close $in;
    my $output = join ' ', split ' ', join '', <$out>;
    waitpid $pid, 0;
    return if $? == 0;
    return 'mount namespaces need a root directory that is a mount point, unlike that of a plain chroot'
        if !root_is_mount_point();
    return "namespaces do not work here: $output";
}

sub temporary_directory { return $ENV{PG_HA_TMP} // $ENV{TMPDIR} // '/tmp'; }

# Runs the test file under unshare(1) with these arguments, and exits as it does. It gets a PG_HA_TMP of its own, which
# is removed after a success, when its mounts are gone.
sub run_again {
    my (@arguments) = @_;
    local $ENV{PG_HA_TMP} = tempdir('pg_ha-n-XXXXXX', DIR => temporary_directory());
    chown +(getpwnam 'postgres')[ 2, 3 ], $ENV{PG_HA_TMP};
    chmod 0755, $ENV{PG_HA_TMP};
    my $status = system 'unshare', @arguments, $^X, $0, @ARGV;
    remove_tree($ENV{PG_HA_TMP}) if $status == 0;
    exit($status >> 8 || $status & 127);
}

sub root_is_mount_point {
    open my $mounts, '<', '/proc/self/mountinfo' or die "/proc/self/mountinfo: $!\n";
    my @lines = <$mounts>;
    close $mounts;
    return scalar grep { (split ' ')[4] eq '/' } @lines;
}

1;
