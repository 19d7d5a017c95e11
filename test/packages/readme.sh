# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # scripts/check-packages sets the variables
#
# scripts/check-packages --readme: types the README from the top, on hosts that have no PostgreSQL yet.  The witness's
# host is the application's.  Two blocks are left to others: --next runs the upgrade, and scripts/versions the demo.

readme_position=0

# Sets "typed" to the README's next block, so that no step can run before its place on the page.
next_block() {
    readme_position=$((readme_position + 1))
    typed=$(awk -v wanted=$readme_position '
        /^```/ { inside = !inside; number += inside; next }
        inside && number == wanted' "$root/README.md" | as_typed_here)
}

# Sets "typed" to the command in the text before the next block that begins with these words.
command_in_text() {
    typed=$(awk -v fences=$((2 * readme_position)) '/^```/ { seen++; next } seen == fences' "$root/README.md" |
        grep -o "\`$1[^\`]*\`" | tr -d '`' | as_typed_here) || bad "the README has \"$1\" at this place"
}

typed_line() { sed -n "$1 { s/ *#.*//; p }" <<<"$typed"; }
type_on_servers() { for host in "${servers[@]}"; do do_on "$host" "$1 on $host" <<<"$typed"; done; }

# type_sql HOST: the end of the session is no error, because ha_restart() causes it.
type_sql() {
    on "$1" sh -c "cd / && $psql" <<<"$typed" >"$dir/step.log" 2>&1 || true
    ! grep ERROR "$dir/step.log" || bad "the statements on $1"
}

readme_cluster() {
    local file restart psql invitation host
    next_block
    typed="export DEBIAN_FRONTEND=noninteractive; $typed"
    type_on_servers "the installation"

    command_in_text /etc/postgresql
    file=$typed
    command_in_text "systemctl restart"
    restart=$typed
    next_block
    for host in "${servers[@]}"; do on "$host" tee -a "$file" <<<"$typed" >/dev/null; done
    typed=$restart
    type_on_servers "the restart"

    command_in_text "sudo -u postgres"
    psql=$typed
    next_block
    type_sql db1
    invitation=$(grep -o 'cluster=[^ ]*' "$dir/step.log") || bad "ha_invite() returns an invitation"
    next_block
    typed=${typed/INVITATION/$invitation}
    for host in db2 db3; do type_sql "$host"; done

    command_in_text "pg_hactl create"
    wait_for 60 "db3 has joined" has_member db3 db3
    type_on_servers "the unit"
    next_block
    wait_for 60 "the cluster has three voters" has_voters db1 3
    type_sql db1
    next_block
    diff <(sed 's/00:00:00[.0-9]*//' "$dir/step.log" | tr -d ' -' | grep .) <(tr -d ' -' <<<"${typed//00:00:00/}") ||
        bad "the status is as the README shows it"
    good "README: the package, the settings and the SQL make a cluster"
}

readme_application() {
    next_block
    printf 'app\napp\n' | on db1 setsid -w sh -ec "$(typed_line 1)" 2>/dev/null || bad "the application's role"
    typed_line 2 | do_on db2 "the application's login rule"
    next_block
    { readme 1 && typed_line 1; } | do_on witness "the router can be installed"
    do_on witness "psql stands for the application" <<<"apt install -y postgresql-client-$version"
    on witness systemd-run -q --unit router sh -c "exec $(typed_line 2)"
    application_logs_in
    good "README: the application logs in through the router"
}

readme_failover_and_restore() {
    local host
    start_writer on witness psql "$application"
    next_block
    do_on db1 "the kill" <<<"$typed"
    wait_for 20 "another primary is elected" elected_without db2 db1
    writer_continues "after the failover"
    stop_writer
    wait_for 60 "db1 rejoins by itself" has_voters db1 3

    mkdir -m 777 "$dir/common/shared/backups"
    for host in "${servers[@]}"; do on "$host" ln -s /srv/shared/backups /mnt/backups; done
    next_block
    do_on "$(primary)" "backup setup" <<<"$typed"
    wait_for 120 "the schedule makes the first backup" has_run full
    primary_sql 'CREATE TABLE ledger AS SELECT 1 AS id'
    sleep 70
    primary_sql 'INSERT INTO ledger VALUES (2)'
    next_block
    do_on "$(primary)" "the restore" <<<"$typed --confirm main"
    for host in "${servers[@]}"; do wait_for 60 "$host has the rows of a minute ago" ledger_is "$host" 1; done
    application_logs_in
    good "README: a failover, a backup and a restore"
}

check_readme() {
    local host start
    prepare_common bring_release ca-certificates
    make_network
    for host in "${hosts[@]}"; do boot "$host"; done
    for host in "${hosts[@]}"; do wait_for 60 "$host has booted" is_active "$host" multi-user.target; done
    readme_cluster
    readme_application
    readme_failover_and_restore
    for start in "pg_hactl upgrade" scripts/demo; do
        next_block
        [[ $typed = "$start"* ]] || bad "the README has a block that no test types: $typed"
    done
    next_block
    [ -z "$typed" ] || bad "the README has a block that no test types: $typed"
}
