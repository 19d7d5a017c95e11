# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # scripts/check-packages sets the variables
#
# The part of scripts/check-packages --from: the README's application, on the witness's host, writes through an update
# of pg_ha and through a failover.

application='host=localhost port=6432 user=app password=app dbname=app'

application_line() { block README.md "Connect an application" 0 1 | sed -n "$1 { s/ *#.*//; p }"; }

start_router() {
    on witness systemd-run -q --unit router sh -c "exec $1"
    wait_for 30 "the application logs in" on witness psql "$application" -c 'SELECT 1'
}

set_up_application() {
    printf 'app\napp\n' | on db1 setsid -w sh -ec "$(application_line 1)" 2>/dev/null || bad "the application's role"
    application_line 2 | do_on db2 "the application's line of pg_hba.conf"
    { readme 1 && application_line 3; } | do_on witness "the router can be installed"
}

# The steps of docs/upgrades.md. Any error ends a client of pgbench, and shows in its exit status.
update_under_load() {
    local host load current
    current=$(dpkg-deb -f "$extension" Version)
    start_router "$(application_line 4 | sed 's/ --pool-mode.*//')"
    do_on witness "the tables of pgbench" <<<"pgbench -i '$application'"
    start_writer on witness psql "$application"
    while [ -e "$dir/writing" ]; do
        on witness pgbench -n -c 4 -T 5 -M prepared "$application" || exit
    done >"$dir/pgbench.log" 2>&1 &
    load=$!
    for host in "${hosts[@]}"; do
        do_on "$host" "the update" <<<"rm -r /srv/pg_ha; mv /srv/newer /srv/pg_ha; apt update; apt upgrade -y"
    done
    sed -n "s/\<15\>/$version/; /^pg_hactl restart --rolling/p" "$root/docs/upgrades.md" | do_on db2 "the restart"
    primary_sql 'ALTER EXTENSION pg_ha UPDATE'
    writer_continues "after the update"
    stop_writer
    wait "$load" || { show_log "$dir/pgbench.log"; bad "pgbench gets no error"; }
    check_pgbench_rows
    for host in "${servers[@]}"; do
        [ -z "$(sql "$host" "SHOW pg_ha.replaced_files")" ] || bad "$host runs the installed library"
    done
    [ "$(primary_sql "SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'")" = "$current" ] ||
        bad "the extension has version $current"
    do_on db1 "the members have the same data" <<<"pg_hactl verify"
    do_on witness "the earlier router stops" <<<"psql '$application' -c 'DROP TABLE written'; systemctl stop router"
    good "docs/upgrades.md: all members run $current"
}

check_pgbench_rows() {
    local processed stored
    processed=$(awk '/actually processed/ { sum += $NF } END { print sum }' "$dir/pgbench.log")
    stored=$(on witness psql "$application" -XAtc 'SELECT count(*) FROM pgbench_history')
    [ "$processed" = "$stored" ] || bad "pgbench has made $processed transactions, and $stored are stored"
    good "pgbench: all $stored transactions are stored, without an error"
}

fail_over_in_pool() {
    start_router "$(application_line 4)"
    start_writer on witness psql "$application"
    wait_for 10 "the application has a pool" has_pool
    fail_over "$(primary)" "$(standby)"
    writer_continues "after the failover"
    stop_writer
}

has_pool() { primary_sql 'SELECT count(*) > 0 FROM ha_pools' | grep t; }
