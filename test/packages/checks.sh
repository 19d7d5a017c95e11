# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034  # the script that sources this file sets and reads the variables
#
# What the tests of packages, containers and the Ansible role have in common.

good() { say "ok      $*"; }
bad() { die 1 "not ok: $*"; }

wait_for() {
    local until=$(($(now_ms) + $1 * 1000)) what=$2
    shift 2
    until "$@" >"$dir/last" 2>&1; do
        [ "$(now_ms)" -lt "$until" ] || { cat "$dir/last" >&2; bad "$what"; }
        sleep 0.5
    done
}

# With "-pgdg", PostgreSQL comes from the repository of postgresql.org.
known_suites=(bookworm trixie noble bookworm-pgdg trixie-pgdg noble-pgdg)

# need_bare_system SUITE: it is kept in /var/chroot, where it gets its name only when it is complete.
need_bare_system() {
    local system=/var/chroot/$1.new name=${1%-pgdg} packages=(debootstrap) options=() origin=()
    [ ! -e "/var/chroot/$1/etc/os-release" ] || return 0
    say "making /var/chroot/$1"
    if [ "$name" = noble ]; then
        run_logged keyring unpack_from_debian trixie "$tools" download ubuntu-keyring || die 1 "no key for Ubuntu"
        packages+=(zstd)
        options+=('--components=main,universe' "--keyring=$tools/usr/share/keyrings/ubuntu-archive-keyring.gpg")
        origin=(http://archive.ubuntu.com/ubuntu gutsy) # that script serves all releases of Ubuntu
    fi
    [ "$name" = "$1" ] || packages+=(postgresql-common) options+=(--include=ca-certificates)
    need_packages
    rm -rf --one-file-system "$system"
    run_logged debootstrap debootstrap --variant=minbase "${options[@]}" "$name" "$system" "${origin[@]}" ||
        die 1 "debootstrap failed"
    if [ "$name" = noble ]; then
        say "deb ${origin[0]} noble-updates main universe" >>"$system/etc/apt/sources.list"
    fi
    if [ "$name" != "$1" ]; then
        cp /usr/share/postgresql-common/pgdg/apt.postgresql.org.asc "$system/etc/apt/trusted.gpg.d/"
        say "deb https://apt.postgresql.org/pub/repos/apt $1 main" >>"$system/etc/apt/sources.list"
    fi
    mv -T "$system" "/var/chroot/$1"
}

# ---- a failover under a writing client ----

# One session inserts rising numbers, and notes those that are acknowledged.  It ends if it loses its connection.
# start_writer PSQL...
start_writer() {
    writer_psql=("$@" -XAtq)
    "${writer_psql[@]}" -c 'CREATE TABLE written (id int)' || bad "the client logs in"
    : >"$dir/writing"
    : >"$dir/written"
    for ((id = 1; ; id++)); do
        [ -e "$dir/writing" ] || break
        say "INSERT INTO written VALUES ($id) RETURNING id;"
        sleep 0.1
    done | "${writer_psql[@]}" >"$dir/written" 2>"$dir/writer.log" &
    writer=$!
    writer_continues "at first"
}

has_written() { cat "$dir/writer.log" && [ "$(wc -l <"$dir/written")" -ge "$1" ]; }
writer_continues() { wait_for 120 "the client writes $1" has_written $(($(wc -l <"$dir/written") + 20)); }
lost_rows() { "${writer_psql[@]}" -c 'SELECT id FROM written' | sort | comm -13 - <(sort "$dir/written") | wc -l; }

stop_writer() {
    rm "$dir/writing"
    wait "$writer" || bad "the client keeps its session: $(cat "$dir/writer.log")"
    [ "$(lost_rows)" = 0 ] || bad "$(lost_rows) acknowledged rows are lost"
    [ "$("${writer_psql[@]}" -c 'SELECT count(*) = count(DISTINCT id) FROM written')" = t ] || bad "no row is doubled"
    good "one session: 0 of $(wc -l <"$dir/written") acknowledged rows lost, $(grep -c ERROR "$dir/writer.log") errors"
    "${writer_psql[@]}" -c "DELETE FROM written WHERE id = $(head -n 1 "$dir/written")"
    [ "$(lost_rows)" = 1 ] || bad "negative control: a deleted row counts as lost"
}
