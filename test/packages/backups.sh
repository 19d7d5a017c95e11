# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # scripts/check-packages sets the variables
#
# The part of scripts/check-packages that runs the commands of docs/backups.md, docs/restore.md and docs/members.md as
# root, under systemd and over SSH. The witness's host is also the repository host, backup1.

primary_sql() { sql "$(primary)" "$1"; }
has_run() { primary_sql "SELECT 1 FROM ha_backup_history WHERE kind = '$1' AND outcome = 'ok'" | grep .; }
ledger_is() { [ "$(sql "$1" "SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger")" = "$2" ]; }

switch_over() {
    do_on db1 "a switchover" <<<"pg_hactl switchover $*"
    wait_for 60 "the cluster is healthy after a switchover" has_voters db1 3
}

# give_ssh_key HOST USER: all hosts have the same key for root.
give_ssh_key() { do_on "$1" "a key for $2" <<<"cp -r /root/.ssh ~$2/ && chown -R $2: ~$2/.ssh"; }

set_up_backups() {
    local host
    do_on witness "a repository host" <<END
apt install -y pgbackrest
useradd -m pgbackrest
chown pgbackrest: /var/lib/pgbackrest
END
    give_ssh_key witness pgbackrest
    for host in "${servers[@]}"; do give_ssh_key "$host" postgres; done
    block docs/backups.md "Setting up" 0 3 | do_on "$(standby)" "backup setup"
    wait_for 120 "the schedule makes the first backup" has_run full
    wait_for 120 "the schedule tests a restore" has_run verify
    good "docs/backups.md: after the setup, the cluster has made a backup and tested its restore"
}

restore_cluster() {
    local host target restore
    primary_sql 'CREATE TABLE ledger AS SELECT 1 AS id'
    switch_over
    primary_sql 'INSERT INTO ledger VALUES (2)'
    target=$(primary_sql 'SELECT now()')
    switch_over
    primary_sql 'INSERT INTO ledger VALUES (3); DROP TABLE failover'

    host=$(standby)
    do_on "$host" "a scratch server" <<<"pg_hactl restore --to '$target' && pg_hactl restore --remove"
    restore="pg_hactl restore --cluster --to '$target' --confirm main"
    on "$host" systemd-run -q --unit restore sh -c "$restore"
    wait_for 120 "the restore stops a member" has_stopped_member
    on "$host" systemctl kill -s KILL restore
    do_on "$host" "the interrupted restore continues" <<<"$restore"
    cat "$dir/step.log"
    for host in "${servers[@]}"; do
        is_active "$host" "$unit" >/dev/null || bad "systemd runs the restored server of $host"
        wait_for 30 "$host has exactly the rows until the target" ledger_is "$host" '1 2'
    done
    wait_for 30 "the routers lead to the restored cluster" routed localhost 6432 '' 'SELECT 1'
    routers_work "after the restore"

    secret_of db1 | on witness sh -c 'cat >/var/lib/pg_ha_witness/secret && systemctl restart pg_ha_witness'
    wait_for 30 "the restored cluster admits the witness" has_member db1 witness
    do_on "$(primary)" "a new backup and the cleanup" <<<"pg_hactl backup now; pg_hactl restore cleanup --yes"
    for host in "${servers[@]}"; do
        [ -z "$(on "$host" find /var/lib/postgresql -name '*before_restore*')" ] || bad "$host has kept its old data"
    done
    wait_for 60 "the restored cluster is healthy" has_voters db1 3
    good "docs/restore.md: three members are restored to a time between two switchovers"
}

has_stopped_member() { main_processes | grep -w 0; }

replace_host() {
    local lost=db2
    do_on db1 "automatic removal" <<<"pg_hactl config set pg_ha.removal_timeout=10s"
    [ "$(primary)" = $lost ] || switch_over --to $lost
    on db1 pg_hactl invite >"$dir/invitation"
    kill -KILL "${booted[$lost]}"
    hosts+=(db4)
    connect db4 5
    boot db4
    wait_for 60 "db4 has booted" is_active db4 "$unit"
    readme 1,2 | do_on db4 "the package can be installed on db4"
    give_ssh_key db4 postgres
    on db4 sh -c 'umask 077; cat >/etc/pg_ha.invitation' <"$dir/invitation"
    block docs/members.md "Replacing servers automatically" 4 1 | sed -n '/^#!/,$p' |
        do_on db4 "the script for cloud-init"
    cat "$dir/step.log"
    wait_for 60 "$lost is removed" is_replaced $lost db4
    ledger_is db4 '1 2' || bad "db4 has the rows"
    good "docs/members.md: an empty host has replaced the lost primary"
}

is_replaced() {
    [ "$(primary_sql "SELECT name, voter FROM ha_members WHERE name IN ('$1', '$2')")" = "$2|t" ] && healthy "$2"
}
