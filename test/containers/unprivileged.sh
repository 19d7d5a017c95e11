# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # scripts/check-containers sets the variables
#
# Runs a step of scripts/check-containers as the root of a user namespace, who is an unprivileged user of the machine.
# A kubelet sets vm.overcommit_memory and kernel.panic if it can, so the machine's root must never be mapped.

# shellcheck source=test/containers/cgroups.sh
source "$root/test/containers/cgroups.sh"

# The first of 65,536 user and group IDs, above the ranges of /etc/subuid and systemd-nspawn.
first_id=1900000000

# Prints the kernel's settings, without the counters that change by themselves.
kernel_settings() {
    sysctl -a 2>/dev/null | grep -vE -e '^fs\.(aio-nr|dentry-state|file-nr|inode-nr|inode-state|quota\.)' \
        -e '^kernel\.(ns_last_pid|pty\.nr|random\.)' -e '^net\.netfilter\.nf_conntrack_count'
}

# Prints each setting that has another value than in the given file. Network interfaces may come and go meanwhile.
changed_settings() {
    kernel_settings | awk -F ' = ' 'NR == FNR { names[$1]; lines[$0]; next } $1 in names && !($0 in lines)' "$1" -
}

has_user_namespace() { [ "$(readlink "/proc/$1/ns/user")" != "$(readlink /proc/self/ns/user)" ]; }

# The unprivileged user may be unable to read the source tree, so it gets a copy.
make_home() {
    rm -rf "$1"
    mkdir -p "$1/tree/build/log"
    (cd "$root" && cp -r --parents scripts/lib/lib.sh test/{containers,packages} contrib docs/*.md "$1/tree")
    ln -s "$dir"/{tools,containerd,archives,old} "$1"
    chown -hR $first_id:$first_id "$1"
}

# in_namespaces HOME STEP: the end of the step's first process ends all others, and removes their mounts and networks.
in_namespaces() (
    unshare --user sleep 60 &
    holder=$!
    wait_for 30 "a user namespace is created" has_user_namespace $holder
    echo "0 $first_id 65536" >/proc/$holder/uid_map
    echo "0 $first_id 65536" >/proc/$holder/gid_map
    exec 3</proc/$holder/ns/user
    kill $holder
    enter_cgroup "pg_ha-$$" $first_id:$first_id
    cd "$1"
    exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin dir="$1" major="$major" image="$default_image" \
        unshare --mount sh -ec 'umount -R /sys/fs/cgroup; exec "$@"' - nsenter --user=/proc/self/fd/3 \
        unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc \
        bash "$1/tree/test/containers/$2.sh"
)

# run_unprivileged STEP: its output is also in STEP.log, and the logs of its programs are in the directory STEP.
run_unprivileged() {
    local home=$dir/unprivileged status changed
    own_cgroups | grep '^memory ' >/dev/null || die 2 "the step $1 needs a host with cgroup v1"
    make_home "$home"
    kernel_settings >"$dir/settings"
    mkdir -p "$logs"
    trap 'wait_for 60 "the control groups are removed" remove_cgroup "pg_ha-$$"' EXIT
    set +e
    (set -e; in_namespaces "$home" "$1") 2>&1 | tee "$logs/$1.log"
    status=$?
    set -e
    rm -rf "${logs:?}/$1"
    cp -r "$home/tree/build/log" "$logs/$1"
    wait_for 60 "the control groups are removed" remove_cgroup "pg_ha-$$"
    changed=$(changed_settings "$dir/settings")
    [ -z "$changed" ] || bad "the machine's kernel settings have changed: $changed"
    [ $status = 0 ] || die 1 "the step $1 failed; its logs are in $logs/$1"
    [ -n "$(changed_settings <(say 'vm.overcommit_memory = none'))" ] || bad "negative control: another value is found"
    good "the machine's $(wc -l <"$dir/settings") kernel settings are unchanged"
    rm -rf "$home"
}
