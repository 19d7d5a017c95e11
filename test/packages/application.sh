# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # scripts/check-packages sets the variables
#
# The part of scripts/check-packages --from: the README's application, on the witness's host, writes through an upgrade
# of pg_ha, a failover and a downgrade, by the commands of docs/upgrades.md.

application='host=localhost port=6432 user=app password=app dbname=app'

application_line() { block README.md "Connect an application" 0 0 | sed -n "$1 { s/ *#.*//; p }"; }

upgrades() { block docs/upgrades.md "$@"; }
application_logs_in() { wait_for 30 "the application logs in" on witness psql "$application" -c 'SELECT 1'; }

set_up_application() {
    printf 'app\napp\n' | on db1 setsid -w sh -ec "$(application_line 1)" 2>/dev/null || bad "the application's role"
    application_line 2 | do_on db2 "the application's line of pg_hba.conf"
    { readme 1 && application_line 3; } | do_on witness "the router can be installed"
    block docs/deployment.md Routers 0 1 | do_on witness "the router's service"
    application_logs_in
}

# under_load FUNCTION: any error ends a client of pgbench, and shows in its exit status.
under_load() {
    local load
    do_on witness "new tables" <<<"pgbench -i '$application'; psql '$application' -c 'DROP TABLE IF EXISTS written'"
    start_writer on witness psql "$application"
    wait_for 10 "the application has a pool" has_pool
    while [ -e "$dir/writing" ]; do
        on witness pgbench -n -c 4 -T 5 -M prepared "$application" || exit
    done >"$dir/pgbench.log" 2>&1 &
    load=$!
    "$1"
    writer_continues "after $1"
    stop_writer
    wait "$load" || { show_log "$dir/pgbench.log"; bad "pgbench gets no error"; }
    check_pgbench_rows
    do_on db1 "the members have the same data" <<<"pg_hactl verify"
}

# all_run DIRECTORY: the servers, the extension and the router are of the release in that directory.
all_run() {
    local host wanted
    wanted=$(dpkg-deb -f "$1"/pg-ha-router_*.deb Version)
    for host in "${servers[@]}"; do
        [ "$(on "$host" dpkg-query -Wf "\${Version}" "postgresql-$version-pg-ha")" = "$wanted" ] ||
            bad "$host has the package of $wanted"
        [ -z "$(sql "$host" "SHOW pg_ha.replaced_files")" ] || bad "$host runs the installed library"
    done
    [ "$(primary_sql "SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'")" = "$wanted" ] ||
        bad "the extension has version $wanted"
    [[ $(on witness "/proc/$(on witness systemctl show -P MainPID pg_ha_router)/exe" --version) = *" $wanted" ]] ||
        bad "the router runs $wanted"
    good "docs/upgrades.md: all members and the router run $wanted"
}

upgrade() {
    local host
    for host in "${hosts[@]}"; do
        { say 'mv /srv/pg_ha /srv/pg_ha.old' 'mv /srv/newer /srv/pg_ha' && upgrades "Upgrading pg_ha" 2 1; } |
            do_on "$host" "the new packages"
    done
    sed -n "s/\<15\>/$version/; /^pg_hactl restart --rolling/p" "$root/docs/upgrades.md" | do_on db2 "the restart"
    primary_sql "$(upgrades "Upgrading pg_ha" 4 1)"
    all_run "$release"
}

# As in docs/configuration.md. The application's line of pg_hba.conf is all that the cluster-wide configuration has.
turn_configuration_off() {
    local host rules
    rules=$(primary_sql 'SELECT hba FROM ha_config_current')
    for host in "${servers[@]}"; do
        on "$host" tee -a "/etc/postgresql/$version/main/pg_hba.conf" <<<"$rules" >/dev/null
        on "$host" systemctl reload "$unit"
    done
    primary_sql 'SELECT ha_config_undo(0)' >/dev/null
    do_on db2 "the restart" <<<"pg_hactl restart --rolling"
}

downgrade() {
    local host
    wait_for 60 "the cluster is healthy" has_voters db1 3
    for host in "${servers[@]}"; do upgrades "Downgrading pg_ha" 4 1 | do_on "$host" "the old packages"; done
    upgrades "Downgrading pg_ha" 4 1 | sed 's| [^ ]*/postgresql-[^ ]*||' | do_on witness "the router's old package"
    upgrades "Downgrading pg_ha" 4 2 | do_on db2 "the restart"
    turn_configuration_off
    primary_sql "$(upgrades "Downgrading pg_ha" 5 1)"
    all_run "$earlier"
}

check_pgbench_rows() {
    local processed stored
    processed=$(awk '/actually processed/ { sum += $NF } END { print sum }' "$dir/pgbench.log")
    stored=$(on witness psql "$application" -XAtc 'SELECT count(*) FROM pgbench_history')
    [ "$processed" = "$stored" ] || bad "pgbench has made $processed transactions, and $stored are stored"
    good "pgbench: all $stored transactions are stored, without an error"
}

# With the README's command in the place of the service.
fail_over_in_pool() {
    do_on witness "the service stops" <<<"psql '$application' -c 'DROP TABLE written'; systemctl stop pg_ha_router"
    on witness systemd-run -q --unit router sh -c "exec $(application_line 4)"
    application_logs_in
    start_writer on witness psql "$application"
    wait_for 10 "the application has a pool" has_pool
    fail_over "$(primary)" "$(standby)"
    writer_continues "after the failover"
    stop_writer
    do_on witness "the service starts again" <<<"systemctl stop router; systemctl start pg_ha_router"
    application_logs_in
}

has_pool() { primary_sql 'SELECT count(*) > 0 FROM ha_pools' | grep t; }
