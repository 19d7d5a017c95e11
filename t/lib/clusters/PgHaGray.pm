# SPDX-License-Identifier: PostgreSQL
#
# A cluster for gray failures: faults of one host that leave its pg_ha worker running. Each server has its own network
# namespace (PgHaNetwork), file systems, extension files and locales. Every fault but abort_disk() can be repaired.
#
#     use PgHaMounts;    # before the other modules
#     use PgHaGray;
#     my $why_not = PgHaGray::unavailable();
#     plan(skip_all => $why_not) if $why_not;
#     my $cluster = PgHaGray->new;
#
# A server has three ext4 file systems: 'data' (the data directory), 'wal' (pg_wal) and 'space' (mounted at
# tablespace_location). Its state directory and its log are on none of them. Create a tablespace after start_all.
# The option `witness` names a node that gets no disks. `shared_software` saves the copies that hide_file() needs.
# With `one_disk`, pg_wal stays on the data disk. With `xfs`, that disk has XFS. `data_mb` is its size.
package PgHaGray;

use strict;
use warnings;
use parent -norequire, 'PgHaNetwork';
use PgHaCluster;
use PgHaNetwork;
use PgHaRoot;

my %disk_mb = (data => 300, wal => 400, space => 16);    # sparse files
my $locale = 'en_ZZ.utf8';

# Why these tests cannot run here, or undef.
sub unavailable {
    return 'needs root and a mount namespace' if $> != 0 || !$ENV{PG_HA_MOUNTS};
    my $image = "$ENV{PG_HA_TMP}/try.img";
    my ($status, undef, $error) = PgHaCluster::run_command(30, qw(unshare --mount sh -ec),
        'truncate -s 4M "$0"; mkfs.ext4 -q "$0"; mount -o loop "$0" /mnt; test -d /usr/lib/locale/C.utf8', $image);
    unlink $image;
    return $status == 0 ? PgHaNetwork::unavailable() : "needs ext4 on loop devices and the locale C.utf8: $error";
}

# ---- set-up ----

sub servers { return $_[0]->others($_[0]{given}{witness} // ()); }

# Where the test sees a server's file system.
sub disk {
    my ($self, $name, $disk) = @_;
    die "no disk is called $disk\n" unless $disk_mb{$disk};
    return $disk eq 'data' ? "$self->{dir}/$name" : "$self->{dir}/$name.$disk";
}
sub image { return $_[0]->disk($_[1], $_[2]) . '.img'; }
sub tablespace_location { return "$_[0]{dir}/space"; }

# A locale that each server has until hide_locale(), and that the machine lacks.
sub locale { return $locale; }

# The servers' `sharedir` or `pkglibdir`. pg_config is a link to the installed program, and does not know the stage.
sub installed {
    my ($self, $directory) = @_;
    my (undef, $paths) = PgHaCluster::run_command(10, "$self->{bindir}/pg_config", '--bindir', "--$directory");
    my ($bin, $path) = split /\n/, $paths;
    return ($self->{bindir} =~ s{\Q$bin\E$}{}r) . $path;
}

# The directories of which each server sees its own copy.
sub private_directories {
    my ($self) = @_;
    return if $self->{given}{shared_software};
    $self->{private} //= {
        extension => $self->installed('sharedir') . '/extension',
        lib => $self->installed('pkglibdir'),
        locale => '/usr/lib/locale',
    };
    return %{ $self->{private} };
}
sub private_copy { return "$_[0]{dir}/$_[1].$_[2]"; }

# From its next start, this server sees a copy of one more directory. Returns where the test sees that copy.
sub own_copy {
    my ($self, $name, $directory) = @_;
    my $copy = $self->private_copy($name, 'own');
    $self->must_run(qw(cp -aL), $directory, $copy);
    $self->{own_copies}{$name} = [ $copy, $directory ];
    return $copy;
}

# From its next start, this server has that environment variable.
sub add_variable { return push @{ $_[0]{environment}{ $_[1] } }, "$_[2]=$_[3]"; }

sub make_disk {
    my ($self, $name, $disk) = @_;
    my $type = $self->{given}{xfs} && $disk eq 'data' ? 'xfs' : 'ext4';
    my $size = $self->{given}{"${disk}_mb"} // $disk_mb{$disk};
    my @arguments = ($self->disk($name, $disk), $self->image($name, $disk), $size, $type);
    return $self->{root}->must_run(qw(sh -ec), <<'END', @arguments);
truncate -s "$2M" "$1"
mkdir "$0"
if [ "$3" = xfs ]; then
    mkfs.xfs -q "$1"
    mount -o loop "$1" "$0"
else
    mkfs.ext4 -q -m 0 -b 4096 -O ^has_journal -E nodiscard "$1"
    mount -o loop,noinit_itable "$1" "$0"
    rmdir "$0/lost+found"
fi
chown postgres: "$0"
chmod 700 "$0"
END
}

sub before_root_is_dropped {
    my ($self) = @_;
    my @disks = map { my $name = $_; map { $self->disk($name, $_) } keys %disk_mb } $self->servers;

    # Processes that wait for a frozen file system cannot be killed, so it is thawed however the test ends.
    $self->{thawer} = PgHaRoot->new(sub { PgHaCluster::run_command(20, qw(fsfreeze --unfreeze), $_) for @disks });
    $self->SUPER::before_root_is_dropped;
    mkdir $self->tablespace_location or die "mkdir: $!\n";
    my %private = $self->private_directories;
    for my $name ($self->servers) {
        $self->make_disk($name, $_) for keys %disk_mb;
        next if !%private;
        $self->{root}->must_run(qw(sh -ec), 'mkdir "$1"; cp -al "$0/." "$1" || cp -a --remove-destination "$0/." "$1"',
            $private{$_}, $self->private_copy($name, $_)) for qw(extension lib);
        $self->{root}->must_run(qw(sh -ec), 'mkdir "$1"; cp -a "$0/C.utf8" "$1"; cp -a "$0/C.utf8" "$1/$2"',
            $private{locale}, $self->private_copy($name, 'locale'), $locale);
    }
    return;
}

sub move_wal {
    my ($self, $name) = @_;
    return if $self->{given}{one_disk};
    my ($link, $target) = ($self->data($name) . '/pg_wal', $self->disk($name, 'wal') . '/pg_wal');
    $self->must_run('mv', $link, $target);
    symlink $target, $link or die "symlink: $!\n";
    return;
}

sub init {
    my ($self, $name) = @_;
    $self->SUPER::init($name);
    return $self->move_wal($name);
}

sub clone {
    my ($self, $name, $from) = @_;
    $self->SUPER::clone($name, $from);
    return $self->move_wal($name);
}

# "ip netns exec" gives the server a mount namespace, too.
sub spawn {
    my ($self, $node) = @_;
    my $name = $node->{name};
    return $self->SUPER::spawn($node) if $name eq ($self->{given}{witness} // '');
    my %private = $self->private_directories;
    my @mounts = ($self->disk($name, 'space'), $self->tablespace_location, @{ $self->{own_copies}{$name} // [] },
        map { ($self->private_copy($name, $_), $private{$_}) } sort keys %private);
    my $script = 'while [ "$1" != -- ]; do mount --bind "$1" "$2"; shift 2; done; shift; exec "$@"';
    return $self->spawn_as_root($node, qw(ip netns exec), $self->namespace($name), qw(sh -ec), $script, 'sh', @mounts,
        '--', @PgHaNetwork::as_postgres, 'env', @{ $self->{environment}{$name} // [] }, $self->server_command($node));
}

sub kill_all_nodes {
    my ($self) = @_;
    $self->{thawer}->run(20, qw(fsfreeze --unfreeze), $_) for keys %{ delete $self->{frozen_disks} // {} };
    return $self->SUPER::kill_all_nodes;
}

# ---- disks ----

# Leaves $left_kb free, or nothing.
sub fill_disk {
    my ($self, $name, $disk, $left_kb) = @_;
    $self->{root}->must_run(qw(sh -c), <<'END', $self->disk($name, $disk), $left_kb // 0);
sync -f "$0"
free=$(df -k --output=avail "$0" | tail -n 1)
ballast=$0/pgsql_tmp.ballast
touch "$ballast"
fallocate -o "$(stat -c %s "$ballast")" -l "$((free - $1))K" "$ballast"
[ "$1" != 0 ] || dd if=/dev/zero bs=4k oflag=dsync >>"$ballast"
test -s "$ballast"
END
    return;
}

sub free_disk {
    my ($self, $name, $disk) = @_;
    return $self->{root}->must_run('rm', $self->disk($name, $disk) . '/pgsql_tmp.ballast');
}

# Every write waits, and its process cannot be killed. Reads continue.
sub freeze_disk {
    my ($self, $name, $disk) = @_;
    $self->{frozen_disks}{ $self->disk($name, $disk) } = 1;
    return $self->{root}->must_run(qw(fsfreeze --freeze), $self->disk($name, $disk));
}

sub thaw_disk {
    my ($self, $name, $disk) = @_;
    delete $self->{frozen_disks}{ $self->disk($name, $disk) };
    return $self->{root}->must_run(qw(fsfreeze --unfreeze), $self->disk($name, $disk));
}

# $mode is 'ro' or 'rw'. Linux refuses 'ro' while a file is open for writing, so this suits an unused tablespace.
sub remount_disk {
    my ($self, $name, $disk, $mode) = @_;
    my @command = (qw(mount -o), "remount,$mode", $self->disk($name, $disk));
    return $self->until_true(20, "@command succeeds", sub { ($self->{root}->run(20, @command))[0] == 0 });
}

# What ext4 does after an I/O error: all writes fail, also to open files, for the rest of the test.
sub abort_disk {
    my ($self, $name, $disk) = @_;
    return $self->{root}->must_run(qw(mount -o), 'remount,abort', $self->disk($name, $disk));
}

# ---- installed software ----

sub hide_file {
    my ($self, $name, $directory, $file) = @_;
    my $path = $self->private_copy($name, $directory) . "/$file";
    $self->{root}->must_run('mv', $path, "$path-hidden");
    push @{ $self->{hidden}{$name} }, $path;
    return;
}

sub hide_extension { return $_[0]->hide_file($_[1], 'extension', "$_[2].control"); }
sub hide_library { return $_[0]->hide_file($_[1], 'lib', "$_[2].so"); }
sub hide_locale { return $_[0]->hide_file($_[1], 'locale', $locale); }

# Undoes all three for this server.
sub restore_files {
    my ($self, $name) = @_;
    $self->{root}->must_run('mv', "$_-hidden", $_) for @{ delete $self->{hidden}{$name} // [] };
    return;
}

# ---- connections ----

# A firewall drops new connections from other hosts, the test included, to the server's PostgreSQL port. Established
# connections continue, except with `established => 1`. heal() repairs it.
sub block_port {
    my ($self, $name, %drops) = @_;
    my $node = $self->node($name);
    my $sockets = $self->{root}->must_run(qw(ip netns exec), $self->namespace($name), qw(ss -Htn state established),
        "sport = :$node->{port}");
    my @kept = map { /(\S+):(\d+)\s*$/ ? [ 'from', $1, 'sport', $2, qw(lookup main) ] : () } split /\n/, $sockets;
    for my $rule ($drops{established} ? () : @kept, ['blackhole']) {
        my $preference = 100 + ++$self->{cuts};
        $self->ip('-n', $self->{router}, qw(rule add pref), $preference, 'to', $node->{host}, qw(ipproto tcp dport),
            $node->{port}, @$rule);
        push @{ $self->{cut} }, $preference;
    }
    return;
}

# Only the postmaster stops. Its workers and sessions continue.
sub hang_postmaster { return kill 'STOP', $_[0]->postmaster($_[1]); }
sub resume_postmaster { return kill 'CONT', $_[0]->postmaster($_[1]); }

1;
