# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034  # scripts/check-packages sets and reads the variables
#
# The part of scripts/check-packages --next: three hosts move from Debian 12 to 13, and then from PostgreSQL 15 to 17,
# by the commands of docs/upgrades.md and docs/major-upgrade.md. The README's application writes throughout. The
# operator accepts Debian's offer to upgrade the cluster. In the negative control, a host's locale has another order.

os_step() { upgrades "Upgrading the operating system" "$1" 1 | sed "s/\<db3\>/${2:-db3}/g"; }
app_sql() { on "$1" sudo -u postgres psql -XAtq -v ON_ERROR_STOP=1 app; }

# The hosts have Debian's usual locale and its package "postgresql". A directory for each suite replaces the mirror.
bring_two_suites() {
    local system=$dir/common/root
    mkdir -p "$system"/srv/{pg_ha,next,debian/trixie}
    cp "$release"/* "$system/srv/pg_ha/"
    cp "$next"/* "$system/srv/next/"
    in_common suites <<END
echo 'APT::Get::Assume-Yes "true"; DPkg::Options { "--force-confold"; };' >/etc/apt/apt.conf.d/unattended
apt-get install --no-install-recommends postgresql locales /srv/pg_ha/${extension##*/} /srv/pg_ha/pg-ha-router_*.deb \
    pgbackrest
printf '%s\n' 'debconf debconf/frontend select Noninteractive' 'postgresql postgresql/auto_upgrade boolean true' |
    debconf-set-selections
echo 'en_US.UTF-8 UTF-8' >/etc/locale.gen
locale-gen
pg_dropcluster $version main
pg_createcluster --locale en_US.UTF-8 $version main
rm -f /etc/apt/sources.list.d/*
sed -i -n '1s/bookworm/trixie/p' /etc/apt/sources.list
apt-get clean
apt-get update
apt-get full-upgrade --download-only
apt-get full-upgrade --download-only /srv/next/postgresql-17-pg-ha_*.deb /srv/next/pg-ha-router_*.deb
mv /var/cache/apt/archives/*.deb /srv/debian/trixie/
echo 'deb [trusted=yes] file:/srv/debian bookworm/' >/etc/apt/sources.list
cp /srv/pg_ha/pg_ha.sources /etc/apt/sources.list.d/
END
    (cd "$system/srv/debian" && dpkg-scanpackages trixie >trixie/Packages 2>"$logs/mirror.log")
}

boot_site() {
    local host
    make_network
    for host in "${hosts[@]}"; do boot "$host"; done
    for host in "${servers[@]}"; do wait_for 60 "$host has booted" is_active "$host" "$unit"; done
    for host in "${servers[@]}"; do is_confined "$host" || bad "$host cannot change the machine's clock or kernel"; done
    begun=$(now_ms)
    set_up_servers
    for host in "${servers[@]}"; do give_ssh_key "$host" postgres; done
    printf 'app\napp\n' | on db1 setsid -w sh -ec "$(application_line 1)" 2>/dev/null || bad "the application's role"
    application_line 2 | do_on db2 "the application's line of pg_hba.conf"
    block docs/deployment.md Routers 0 1 | do_on witness "the router's service"
    application_logs_in
    on witness psql "$application" -q -v ON_ERROR_STOP=1 <<'END'
CREATE TABLE words (plain text PRIMARY KEY, named text COLLATE "en_US" UNIQUE, icu text COLLATE "de-x-icu" UNIQUE);
INSERT INTO words SELECT word, word, word FROM generate_series(1, 20000) n,
    translate(initcap(md5(n::text)), '01234', 'ä -_É') word
END
    do_on db1 "backups" <<<"pg_hactl backup setup --repository /srv/shared/backups"
    wait_for 120 "the schedule makes the first backup" has_run full
    [ "$(primary)" = db1 ] || switch_over --to db1
    wait_for 120 "the cluster is healthy" has_voters db1 3
}

# phase NAME: the client's pauses from now on count for it.
phase() { primary_sql "INSERT INTO phases VALUES ('$1')"; }

await_stream() { wait_for 120 "$1 streams" sql "$1" 'SELECT 1 / count(*) FROM pg_stat_wal_receiver'; }

reboot_host() {
    do_on "$1" "the shutdown" <<<"systemctl stop $unit"
    kill -KILL "${booted[$1]}"
    wait "${booted[$1]}" 2>/dev/null || true
    power_on "$1"
    wait_for 120 "$1 has booted" is_active "$1" "$unit"
    await_stream "$1"
}

upgrade_host() {
    local last
    last=$(now_ms)
    phase "full-upgrade of $1"
    { say 'mv /srv/pg_ha /srv/pg_ha.old' 'mv /srv/next /srv/pg_ha' && os_step 2 "$1"; } | do_on "$1" "step 2 on $1"
    cp "$dir/step.log" "$logs/full-upgrade-$1.log"
    grep -q 'pg_upgradecluster pre-upgrade checks failed' "$dir/step.log" || bad "Debian has tried its upgrade on $1"
    on "$1" grep -q '^13' /etc/debian_version || bad "$1 has Debian 13"
    [ "$(sql "$1" 'SHOW hba_file' 2>/dev/null)" = "/etc/postgresql/$version/main/pg_hba.conf" ] ||
        bad "$1 runs as before"
    is_active "$1" "$unit" >/dev/null || bad "systemd still runs the server of $1"
    reboot_host "$1"
    lap "$1: full-upgrade and reboot"
}

admits_application() { on witness psql "host=$1 user=app password=app dbname=app" -c 'SELECT 1'; }

return_to_service() {
    os_step 3 "$1" | do_on "$1" "step 3 on $1"
    wait_for 30 "$1 admits the application" admits_application "$1"
    writer_continues "after the upgrade of $1"
    good "$1 runs Debian 13, and its indexes are valid"
}

# with_locale SOURCE: db3 takes the order of en_US.UTF-8 from this definition.
with_locale() {
    do_on db3 "the locale $1" <<<"localedef -i $1 -f UTF-8 en_US.UTF-8 && systemctl restart $unit"
    await_stream db3
}

control_of_order() {
    with_locale C
    refuses db3 'index "app.public.words_pkey"' sh -ec "$(os_step 3)"
    refuses witness fenced psql "host=db3 user=app password=app dbname=app" -c 'SELECT 1'
    with_locale en_US
    sql db3 'SELECT ha_clear_damage()' >/dev/null 2>&1 || bad "the damage can be cleared"
    good "negative control: with another order, step 3 names the index, and db3 admits no client"
}

type_in_psql() {
    on db3 sudo -u postgres psql -Xq -v ON_ERROR_STOP=1 "$1" >"$dir/step.log" 2>&1 ||
        { show_log "$dir/step.log"; bad "the SQL in $1"; }
}

switch_to_new_system() {
    local database
    phase switchover
    os_step 4 | type_in_psql postgres
    wait_for 120 "the cluster is healthy on two systems" has_voters db1 3
    upgrades "Upgrading the operating system" 4 2 | do_on db3 "step 4"
    for database in postgres template1 app; do os_step 5 | type_in_psql "$database"; done
    writer_continues "after the switchover"
    do_on db3 "a backup with the new pgBackRest" <<<"pg_hactl backup now --type incr"
    do_on db1 "a restore with the old pgBackRest" <<<"pg_hactl restore --to latest && pg_hactl restore --remove"
    good "db3 is the primary; $(on db3 pgbackrest version) continues the backups of $(on db1 pgbackrest version)"
}

upgrade_major_version() {
    local host
    phase "packages of PostgreSQL 17"
    for host in "${servers[@]}"; do
        block docs/major-upgrade.md Upgrading 2 1 | sed -n 1p | do_on "$host" "the new version"
    done
    [ -z "$(sql db3 'SHOW pg_ha.replaced_files')" ] || grep -m 1 '^pg_hactl restart' "$root/docs/upgrades.md" |
        do_on db3 "the rolling restart"
    wait_for 120 "the cluster is healthy on Debian 13" has_voters db3 3
    phase "upgrade to PostgreSQL 17"
    block README.md "Fail over, restore and upgrade" 0 4 | sed -n '$s/$/ --yes/p' |
        do_on "$(primary)" "the major upgrade"
    cat "$dir/step.log"
    version=17 unit=postgresql@17-main
    wait_for 120 "the cluster is healthy with PostgreSQL 17" has_voters db3 3
    writer_continues "after the major upgrade"
    do_on "$(primary)" "the indexes and the backups" <<END
sudo -u postgres /usr/lib/postgresql/17/bin/pg_amcheck --all --heapallindexed
pg_hactl backup verify
END
    [ "$(sql db1 'SHOW server_version_num' | cut -c 1-2)" = 17 ] || bad "db1 runs PostgreSQL 17"
}

print_pauses() {
    local phases
    phases=$(primary_sql 'SELECT json_agg(phases) FROM phases')
    app_sql "$(primary)" <<END
SELECT format('        longest pause in %-28s %s s', name, round(max(pause), 2))
FROM (SELECT at, extract(epoch FROM at - lag(at) OVER (ORDER BY id)) AS pause FROM written) w,
    LATERAL (SELECT * FROM json_to_recordset('$phases') p(name text, began timestamptz) WHERE began < at
        ORDER BY began DESC LIMIT 1) p
GROUP BY name, began ORDER BY began
END
}

check_next_debian() {
    local host
    [ "$suite" = bookworm ] || die 2 "--next begins with bookworm"
    prepare_common bring_two_suites
    boot_site
    primary_sql 'CREATE TABLE phases (name text, began timestamptz DEFAULT now())'
    start_writer on witness psql "$application"
    app_sql db1 <<<'ALTER TABLE written ADD at timestamptz DEFAULT clock_timestamp()'
    os_step 1 | do_on db1 "step 1"
    upgrade_host db3
    control_of_order
    return_to_service db3
    switch_to_new_system
    for host in db1 db2; do
        upgrade_host "$host"
        return_to_service "$host"
    done
    upgrade_major_version
    print_pauses
    stop_writer
}
