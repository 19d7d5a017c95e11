# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034  # the script that sources this file sets and reads the variables
#
# Hosts of a bare Debian in namespaces, each with its own systemd, on a network without a way out.

declare -A booted # host -> process that boot_machine became
boots=0

clean_up() {
    local host
    for host in "${!booted[@]}"; do kill -KILL "${booted[$host]}" 2>/dev/null || true; done
    wait 2>/dev/null
    for host in "${hosts[@]}"; do ip netns del "$space-$host" 2>/dev/null || true; done
    ip netns del "$space" 2>/dev/null || true
    if mountpoint -q "$dir/common/root"; then umount -R "$dir/common/root"; fi
}

# in_common NAME: the commands on standard input, in the system that all machines share.
# Unlike them, it can reach Debian's mirror.
in_common() {
    run_logged "$1" "$root/t/lib/hosts/confined" chroot "$dir/common/root" \
        env -i PATH=/usr/lib/ccache:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C \
        DEBIAN_FRONTEND=noninteractive sh -ec "$(cat)" || die 1 "the common system cannot be made"
}

# prepare_common FUNCTION [PACKAGES]: all machines have systemd, ssh among each other, PACKAGES or else PostgreSQL, and
# what FUNCTION adds.  They share the directory /srv/shared.
prepare_common() {
    local common=$dir/common program
    need_bare_system "$suite"
    rm -rf "$common"
    mkdir -p "$common"/{root,upper/srv/shared,work}
    mkdir -m 1777 "$common/shared"
    mount -t overlay overlay -o "lowerdir=$bare,upperdir=$common/upper,workdir=$common/work" "$common/root"
    mount -t proc -o ro proc "$common/root/proc" # a package's script may apply kernel settings
    program=$common/root/usr/sbin/policy-rc.d
    printf '#!/bin/sh\nexit 101\n' >"$program"
    chmod 0755 "$program"
    echo force-unsafe-io >"$common/root/etc/dpkg/dpkg.cfg.d/unsafe"
    in_common lists <<<'apt-get update'
    if [ -n "${pgdg_version:-}" ]; then
        version=$pgdg_version
    elif [ -z "$release" ]; then
        version=$(chroot "$common/root" apt-cache search --names-only '^postgresql-[0-9]+$' |
            known_majors | tail -n 1)
    else
        version=$(dpkg-deb -f "$extension" Package | tr -dc 0-9)
    fi
    unit=postgresql@$version-main router=pg_ha_router@$version-main
    say "preparing $suite with PostgreSQL $version"
    in_common common <<END
apt-get install -y --no-install-recommends ${2:-postgresql-$version} systemd-sysv openssh-server sudo procps iproute2
ssh-keygen -q -N '' -f /root/.ssh/id_ed25519 -t ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo 'StrictHostKeyChecking no' >/etc/ssh/ssh_config.d/all.conf
END
    "$1"
    say '127.0.0.1 localhost' '10.0.0.1 db1' '10.0.0.2 db2' '10.0.0.3 db3' '10.0.0.4 witness backup1' '10.0.0.5 db4' \
        >"$common/root/etc/hosts"
    rm "$program"
    umount -R "$common/root"
}

# connect HOST NUMBER
connect() {
    local host=$1
    ip netns add "$space-$host"
    ip -n "$space" link add "$host" type veth peer name eth0 netns "$space-$host"
    ip -n "$space" link set "$host" master switch up
    ip -n "$space-$host" addr add "10.0.0.$2/24" dev eth0
    ip -n "$space-$host" link set eth0 up
    ip -n "$space-$host" link set lo up
}

make_network() {
    local host number=0
    ip netns add "$space"
    ip -n "$space" link add switch type bridge
    ip -n "$space" link set switch up
    for host in "${hosts[@]}"; do connect "$host" $((++number)); done
}

boot() {
    local host=$1 machine=$dir/$1
    rm -rf "$machine"
    mkdir -p "$machine"/{root,upper,work}
    # Without redirect_dir, a directory of the common system could not be renamed.
    cat >"$machine/prepare" <<END
mount -t overlay overlay "$machine/root" \
    -o "lowerdir=$dir/common/upper:$bare,upperdir=$machine/upper,workdir=$machine/work,redirect_dir=on"
cd "$machine/root"
echo $host >etc/hostname
mount --bind "$dir/common/shared" srv/shared
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --move /sys/fs/cgroup sys/fs/cgroup
mount --move /dev dev
mkdir dev/pts dev/mqueue
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount --move /run run
pivot_root . mnt
umount -l /mnt
unset SYSTEMD_UNIT_PATH
target=default.target
END
    power_on "$host"
}

# Each boot needs a new control group.
power_on() {
    boots=$((boots + 1))
    ip netns exec "$space-$1" unshare --mount "$root/t/lib/hosts/boot_machine" "$dir/$1" "$space-$1-$boots" \
        >"$dir/$1/log" 2>&1 &
    booted[$1]=$!
}

# on HOST COMMAND...: as root there; what the shell reads from its standard input if there is no command.
on() {
    local host=$1 systemd
    shift
    systemd=$(pgrep -P "${booted[$host]}") || { say "$host is off: $(cat "$dir/$host/log")" >&2; return 1; }
    [ $# -gt 0 ] || set -- sh -e
    "$root/t/lib/hosts/confined" nsenter -m -p -u -i -n -C -t "$systemd" -- \
        env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C "$@"
}

# is_confined HOST: its systemd and the commands of "on" cannot change the machine's clock or kernel.  It only reads.
is_confined() {
    local process bounding sys_module=16 sys_boot=22 sys_time=25
    for process in 1 self; do
        bounding=$(on "$1" sed -n 's/^CapBnd:\s*//p' /proc/$process/status) || return 1
        (((0x$bounding & (1 << sys_module | 1 << sys_boot | 1 << sys_time)) == 0)) || return 1
    done
    [[ $(on "$1" findmnt -no VFS-OPTIONS --target /proc/sys/kernel | tail -n 1) = ro,* ]]
}

# The machines have no way out, so a directory with the packages that they will need replaces Debian's mirror.
bring_release() {
    local system=$dir/common/root
    (cd "$release" && sha256sum --quiet -c SHA256SUMS) || bad "the checksums of the release are right"
    mkdir -p "$system"/srv/{pg_ha,debian}
    cp "$release"/* "$system/srv/pg_ha/"
    in_common dependencies <<END
apt-get clean
apt-get install -y --download-only /srv/pg_ha/${extension##*/} /srv/pg_ha/pg-ha-router_*.deb
apt-get install -y --download-only --reinstall postgresql-$version
mv /var/cache/apt/archives/*.deb /srv/debian/
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/debian ./' >/etc/apt/sources.list
END
    (cd "$system/srv/debian" && dpkg-scanpackages . >Packages 2>"$logs/mirror.log")
}

# do_on HOST WHAT: the commands on standard input, as root's shell there.
do_on() {
    on "$1" >"$dir/step.log" 2>&1 || { show_log "$dir/step.log"; bad "$2"; }
}

sql() { on "$1" sudo -u postgres psql -XAtqc "$2"; }
main_process() { on "$1" systemctl show -P MainPID "$unit"; }
main_processes() { for host in "${servers[@]}"; do main_process "$host"; done | xargs; }
is_active() { on "$1" systemctl is-active "$2"; }
has_member() { sql "$1" "SELECT kind FROM ha_members WHERE name = '$2' AND liveness = 'alive'" | grep .; }
healthy() { on "$1" sudo -u postgres pg_hactl status | awk '{ print } /^healthy/ { ok = 1 } END { exit !ok }'; }
has_voters() { [ "$(sql "$1" 'SELECT voters FROM ha_cluster')" = "$2" ] && healthy "$1"; }
elected_without() { sql "$1" "SELECT name FROM ha_primary() WHERE name <> '$2'" | grep .; }
