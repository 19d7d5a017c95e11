# SPDX-License-Identifier: PostgreSQL
#
# A host of a test's own, for pg_hactl create and join. `use PgHaHost` before PgHaCluster runs the test file again in
# new namespaces: its name is db1, its addresses are 10.77.0.1 and 10.77.0.2, and no packet leaves it.
package PgHaHost;

use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use File::Basename qw(dirname);
use File::Find qw(find);
use File::Temp ();
use PgHaNamespaces;
use Test::More;

my @namespaces = qw(--net --uts --mount --propagation private);

# As in Debian, the host's own name resolves to a loopback address.
my $prepare = <<'END';
ip link set lo up
ip addr add 10.77.0.1/32 dev lo
ip addr add 10.77.0.2/32 dev lo
echo db1 >/proc/sys/kernel/hostname
printf '127.0.0.1 localhost\n127.0.1.1 db1\n' >"$PG_HA_TMP/hosts"
chmod 644 "$PG_HA_TMP/hosts"
mount --bind "$PG_HA_TMP/hosts" /etc/hosts
exec "$@"
END

my $install = <<'END';
major=$1 stage=$2
test -x /usr/bin/pg_createcluster -a -d "$stage/usr/share/postgresql/$major"
mkdir "$PG_HA_TMP/layers"
mount -t tmpfs none "$PG_HA_TMP/layers"
for tree in lib share; do
    layer=$PG_HA_TMP/layers/$tree real=/usr/$tree/postgresql/$major
    mkdir "$layer" "$layer.work"
    (cd "$stage$real" && find . -type f -name 'pg_ha*' -exec cp -p --parents -t "$layer" {} +)
    chmod -R a+rX "$layer"
    mount -t overlay none -o "lowerdir=$real,upperdir=$layer,workdir=$layer.work" "$real"
done
mount -t tmpfs -o mode=755 none /run
mkdir /run/postgresql
for place in /etc /var/lib /var/log /run; do
    mount -t tmpfs -o "mode=755,uid=$(id -u postgres),gid=$(id -g postgres)" none $place/postgresql
done
END

sub import {
    return if $ENV{PG_HA_OWN_HOST};
    my $reason = do {
        local $ENV{PG_HA_TMP} = my $scratch = File::Temp->newdir;
        PgHaNamespaces::unavailable(@namespaces, 'sh', '-ec', $prepare, 'sh', 'true');
    };
    plan skip_all => $reason if $reason;
    local $ENV{PG_HA_OWN_HOST} = 1;
    delete local $ENV{PG_HA_PORT_LOCKS};    # it shares no port
    return PgHaNamespaces::run_again(@namespaces, 'sh', '-ec', $prepare, 'sh');
}

# Installs pg_ha on overlays, and gives the test empty directories for Debian's clusters. Returns the major version.
sub install_as_package {
    my $major = PgHaCluster::major();
    my $stage = PgHaCluster::default_bindir() =~ s{/usr/lib/postgresql/$major/bin$}{}r;
    my ($failed, undef, $why) = PgHaCluster::run_command(60, 'sh', '-ec', $install, 'sh', $major, $stage);
    plan skip_all => join(': ', "this test needs Debian's PostgreSQL and overlays", $why || ()) if $failed;
    return $major;
}

# Owner, mode and content of everything below these paths. postmaster.pid shows whether a server runs, and since when.
# Logs are left out, and so are the subdirectories of a running server.
sub snapshot {
    my (@paths) = @_;
    my %files;
    my $note = sub {
        return if /[.]log$/;
        my (undef, undef, $mode, undef, $owner, $group) = lstat or return;
        my $content = -l _ ? readlink : -f _ ? md5_hex(PgHaCluster::read_file($_)) : '';
        $content = '' if m{[.]pg_ha/(?:state|events)$|/pg_ha[.]echo$};    # a running member rewrites them
        $files{$_} = sprintf '%o %d:%d %s', $mode, $owner, $group, $content;
        $File::Find::prune = 1 if -e dirname($_) . '/postmaster.pid';
    };
    find({ no_chdir => 1, wanted => $note }, grep { -e } @paths);
    return \%files;
}

# pg_hactl fails with a message that matches, and leaves what the function `files` returns as it was.
sub refuses {
    my ($ctl, $files, $pattern, $what, @arguments) = @_;
    my $before = $files->();
    my ($status, $out, $err) = $ctl->run(@arguments);
    ok($status != 0 && $err =~ $pattern, "refused: $what") or diag("status $status:\n$out$err");
    return is_deeply($files->(), $before, '... and the host is as it was');
}

1;
