# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Docker Compose runs the unchanged Compose file on podman: the manual's commands, a failover under a writing client,
# pg_hactl inside the containers, and a restart of everything.

# shellcheck source=test/containers/engine.sh
source "$(dirname "${BASH_SOURCE[0]}")/engine.sh"

export COMPOSE_FILE=contrib/container/compose.yaml
container() { echo "container-$1-1"; }
client=(psql postgresql://postgres@localhost:6432/postgres)

# ctl MEMBER STATUS PATTERN ARGUMENT...
ctl() {
    local status=0
    podman exec "$(container "$1")" pg_hactl "${@:4}" >"$dir/step.log" 2>&1 || status=$?
    # shellcheck disable=SC2053  # STATUS is a pattern
    [[ $status = $2 ]] && grep -q "$3" "$dir/step.log" && return
    show_log "$dir/step.log"
    bad "pg_hactl ${*:4} exits with $2, not $status, and prints: $3"
}
whole() { wait_for 180 "the cluster is healthy $1" is_healthy "$(container db1)"; }

mkdir contrib
cp -r "$root/contrib/container" contrib/
PGPASSWORD='a password'

begun=$SECONDS
run_printed Containers
[ "$("${client[@]}" -XAtc "SELECT current_setting('server_version_num')::int / 10000, members FROM ha_cluster")" = \
    "$major|3" ] || bad "the cluster is complete when the command returns"
good "one command has started three servers of PostgreSQL $major and a router, in $((SECONDS - begun)) s"
[ "$(psql postgresql://postgres@localhost:6433/postgres -XAtc 'SHOW transaction_read_only')" = on ] || bad "read port"

whole "at first"
start_writer "${client[@]}"
old=$("${client[@]}" -XAtc 'SELECT name FROM ha_primary()')
other=$("${client[@]}" -XAtc 'SELECT min(name) FROM ha_members WHERE NOT is_primary')
podman kill "$(container "$old")" >/dev/null
wait_for 60 "another primary is elected" has_other_primary "$(container "$other")" "$old"
good "$old was killed, and $(cat "$dir/last") is the primary"
writer_continues "after the failover"
podman start "$(container "$old")" >/dev/null
whole "with $old"

# shellcheck disable=SC2086
for command in status 'watch --count 1' events uri haproxy invite 'diverged list' set pause resume \
    'config set shared_buffers=32MB' 'config show' 'config history'; do
    ctl "$old" 0 . $command
done
# shellcheck disable=SC2086
for command in verify rotate 'reinit --yes' 'restart --rolling' switchover; do
    whole "before $command"
    ctl "$old" 0 . $command
done
whole "after the switchover"
ctl db1 '[01]' '"routers"' doctor --json
ctl db1 1 'remove -c ssl_key_file' config set ssl_key_file=/etc/pg_ha/./tls.key
ctl db1 0 'reset ssl_key_file' config undo
ctl db1 1 'Remove the container' leave --yes
good "pg_hactl works inside a container without -D"
stop_writer

podman stop "$(container db2)" "$(container db3)" >/dev/null
is_unhealthy() { ! podman healthcheck run "$(container "$1")"; }
for name in db1 router; do wait_for 60 "$name is unhealthy without a majority" is_unhealthy $name; done
good "the health checks fail without a majority"

compose down || bad "docker compose down"
podman volume rm container_db1 >/dev/null
# The empty server logs in with the password from a file that is private, and saved as Notepad does it.
printf '\xEF\xBB\xBF%s\r\n' "$PGPASSWORD" >contrib/container/password
chmod 0600 contrib/container/password
compose up --wait || bad "docker compose up, again"
[ "$(lost_rows)" = 1 ] || bad "the rows survive"
good "the data survives down and up, also without the first server's volume"

mount -t tmpfs none /srv
run_printed 'Backups in containers'
has_backup() { podman exec "$(container db1)" pg_hactl backup list --json | jq -e '.backups != []'; }
wait_for 300 "the schedule takes a backup" has_backup
"${client[@]}" -Xqc "INSERT INTO written VALUES ($(head -n 1 "$dir/written"))"
archive_wal "${client[@]}" -XAtc
compose down --volumes || bad "docker compose down, with the volumes"
run_printed 'Restoring with Compose' 1
[ "$(lost_rows)" = 0 ] || bad "the restore has every row"
run_printed 'Restoring with Compose' 2
archive_wal "${client[@]}" -XAtc
good "after the loss of all volumes, the cluster has every row and archives again"
