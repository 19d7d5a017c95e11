# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Prepares the namespaces of one step of scripts/check-containers, and removes its containers at the end.

# shellcheck source=scripts/lib/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/lib/lib.sh"
# shellcheck source=test/packages/checks.sh
source "$root/test/packages/checks.sh"

# It is not put first, because conda's OpenSSL and other programs would replace the system's.
PATH=$PATH:$dir/tools/bin
work=${dir:?run scripts/check-containers}/work
export PGPASSWORD="it's a password" HOME=$work
daemons=()

# daemon NAME COMMAND...
daemon() {
    "${@:2}" >"$logs/$1.log" 2>&1 </dev/null &
    daemons+=($!)
}

# printed HEADING [NUMBER]: prints that shell block of a section of the manual, by default the first.
printed() {
    awk -v heading="$1" -v wanted="${2:-1}" '
        /^ *```/ { fenced = !fenced; shown = inside && /```sh$/ && ++blocks == wanted; next }
        !fenced && sub(/^#+ /, "") { inside = $0 == heading }
        shown' "$root"/docs/{containers,kubernetes}.md | grep .
}

# run_printed HEADING [NUMBER]: runs that block in the current directory, and stops at its first failure.
run_printed() {
    local commands
    commands=$(printed "$@") || bad "the manual has commands under \"$1\""
    run_logged printed timeout --foreground 900 bash -exc "$commands" </dev/null ||
        bad "the commands under \"$1\""
}

remove_containers() {
    local name
    set +e
    rm -f "$dir/writing"
    kill -KILL "${daemons[@]}"
    [ ${#daemons[@]} = 0 ] || wait "${daemons[@]}"
    for name in $(podman ps -a --format '{{.Names}}'); do podman logs "$name" >"$logs/container-$name.log" 2>&1; done
    podman rm -afv -t 0
    podman volume rm -af
    podman network prune -f
} >/dev/null 2>&1

# archive_wal COMMAND...: waits until the primary has archived all commits so far. The command runs one query there.
archive_wal() {
    local file
    file=$("$@" 'SELECT pg_walfile_name(pg_switch_wal())')
    wait_for 300 "$file is archived" is_true "$@" "SELECT last_archived_wal ~ '^[0-9A-F]{24}'
        AND last_archived_wal >= '$file' FROM pg_stat_archiver"
    good "the WAL is archived up to $file"
}
is_true() { [ "$("$@")" = t ]; }

sql_in() { podman exec "$1" psql -XAtqc "$2"; }
is_healthy() { podman exec "$1" pg_hactl status | grep '^healthy.* 3 voters'; }
has_other_primary() { sql_in "$1" "SELECT name FROM ha_primary() WHERE name <> '$2'" | grep .; }

rm -rf "$work"
mkdir "$work"
cd "$work" || exit
mount -t tmpfs none /run
mount --bind /dev/null /etc/resolv.conf
ip link set lo up
trap remove_containers EXIT
