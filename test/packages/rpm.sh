# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034  # scripts/check-packages sets and reads the variables
#
# scripts/check-packages --rpm: builds rpm/pg_ha.spec, and runs the README's procedures on hosts with PGDG's layout.
# The hosts are Debian without postgresql-common, so rpm can check no dependency.

source "$root/test/packages/pgdg.sh"

rpm_step() { block docs/install.md "RPM packages" "$1" 1; }
procedure() { block README.md "Fail over, restore and upgrade" 0 "$1"; }

# build_rpms MAJOR: with the compiler flags and the locale of scripts/test, so that its ccache serves.
build_rpms() {
    local commands
    fetch_pgdg "$1"
    mkdir -p "$dir/home"
    printf '%s\n' "%set_build_flags export LANG=${LANG:-C}" "%_smp_mflags -j$(jobs_for_build)" \
        "%cmake_options -DCMAKE_COMPILE_WARNING_AS_ERROR=$(warnings_are_errors && echo ON || echo OFF)" \
        >"$dir/home/.rpmmacros"
    commands=$(rpm_step 1 | sed "/^dnf /d; s/pgmajor [0-9]*/pgmajor $1/; s/^rpmbuild/& --nodeps/")
    say "building the RPM packages for PostgreSQL $1; log in $logs/rpmbuild-$1.log"
    run_logged "rpmbuild-$1" env -C "$root" HOME="$dir/home" MAKEFLAGS='CC=gcc CXX=g++' \
        XDG_CACHE_HOME="${XDG_CACHE_HOME:-$HOME/.cache}" XDG_CONFIG_HOME="${XDG_CONFIG_HOME:-$HOME/.config}" \
        unshare --mount sh -ec "mount -t overlay overlay -o 'lowerdir=$dir/pgdg/usr:/usr' /usr; $commands" ||
        bad "the RPM packages can be built"
    good "docs/install.md: the RPM packages for PostgreSQL $1 are built"
}

bring_rpms() {
    unit=postgresql-$version
    install_pgdg_common
    install_pgdg "$version"
    cp "$dir"/home/rpmbuild/RPMS/*/*.rpm "$dir/common/root/root/"
}

# install_rpms HOST MAJOR
install_rpms() {
    { echo cd && rpm_step 2; } | sed "s/dnf install/rpm -U --replacepkgs --nodeps/; s/pg_ha_[0-9]\+/pg_ha_$2/" |
        do_on "$1" "the RPM package can be installed"
}

units_run_members() { # WHEN ROWS
    local host
    for host in "${servers[@]}"; do
        wait_for 60 "$1, $host is healthy" has_voters "$host" 3
        wait_for 30 "$1, $host has the rows $2" ledger_is "$host" "$2"
        [ "$(main_process "$host")" = "$(on "$host" head -n 1 "$(data_of "$host")/postmaster.pid")" ] ||
            bad "$1, $unit runs the server of $host"
        on "$host" systemctl -q is-enabled "$unit" || bad "$1, $host starts its server at boot"
    done
    good "$1, $unit runs three healthy members with the rows $2"
}

data_of() { sql "$1" 'SHOW data_directory'; }

# db1 has data, and db2 an empty server. db3 has never run initdb, and its unit names another directory.
prepare_rpm_hosts() {
    local host before
    for host in db1 db2; do set_up_pgdg_server $host; done
    sql db1 'CREATE TABLE ledger AS SELECT 1 AS id'
    do_on db3 "another data directory" <<END
install -d -o postgres -g postgres /srv/pg
mkdir /etc/systemd/system/$unit.service.d
printf '[Service]\nEnvironment=PGDATA=/srv/pg/data\n' >/etc/systemd/system/$unit.service.d/override.conf
systemctl daemon-reload
END
    before=$(main_processes)
    for host in "${hosts[@]}"; do install_rpms "$host" "$version"; done
    [ "$(main_processes)" = "$before" ] || bad "the installation has restarted a server"
    [ -z "$(on db1 which postgres pg_ctl pg_config pg_lsclusters)" ] || bad "PostgreSQL is outside the PATH"
}

create_rpm_cluster() {
    local host
    refuses db1 "requires root" sudo -u postgres pg_hactl create
    refuses db1 "holds data" pg_hactl create
    refuses db1 "Debian's layout" pg_hactl create --restart --router-port 6432
    do_on db1 "create" <<<"$(setup_command create) --restart"
    for host in db2 db3; do setup_command join | do_on $host "join on $host"; done
    cat "$dir/step.log"
    setup_command status | do_on db3 "status"
    units_run_members "after create and join" 1
    [ "$(data_of db3)" = /srv/pg/data ] || bad "db3 uses the directory of its unit"
    do_on db2 "the same command again, and doctor" <<<"$(setup_command join); pg_hactl doctor"
    do_on db2 "a stopped server" <<<"systemctl disable --now $unit"
    refuses db2 "systemctl start $unit" pg_hactl doctor
    grep -q "systemctl enable $unit" "$dir/step.log" || bad "doctor reports a unit that is not enabled"
    setup_command join | do_on db2 "join starts a member"
}

# The fourth host has no server yet. Its router then serves the application.
create_on_empty_host() {
    do_on witness "create without initdb, and leave" <<END
pg_hactl create
systemctl is-active $unit
systemctl is-enabled $unit
pg_hactl leave --yes
systemctl disable --now $unit
runuser -u postgres -- pg_hactl create -D /var/lib/pgsql/$version/data
! systemctl is-active $unit || exit
runuser -u postgres -- /usr/pgsql-$version/bin/pg_ctl -D /var/lib/pgsql/$version/data stop
END
    good "create makes a new server; with the unit disabled, the user postgres can still use pg_ctl"
}

start_rpm_daemons() {
    do_on witness "the router and the witness" <<END
rpm -i --nodeps /root/pg_ha_witness-*.rpm
echo 'OPTIONS="--hosts db1,db2,db3 --port 6432"' >/etc/default/pg_ha_router
systemctl enable --now pg_ha_router
sed -i -e 's/^#\?peers = 10.0.0.*/peers = db1:7432, db2:7432, db3:7432/' \
    -e 's/^#\?advertise_address.*/advertise_address = witness/' /etc/pg_ha_witness.conf
ssh db1 cat /var/lib/pgsql/$version/data.pg_ha/secret | install -o pg_ha_witness -m 0600 /dev/stdin \
    /var/lib/pg_ha_witness/secret
systemctl start pg_ha_witness
END
    wait_for 30 "the cluster admits the witness" has_member db2 witness
    on witness systemctl stop pg_ha_witness
    wait_for 60 "the witness can be removed" on db1 pg_hactl remove witness
    primary_sql "CREATE ROLE app LOGIN PASSWORD 'app'"
    primary_sql "CREATE DATABASE app OWNER app"
    application_line 2 | do_on db2 "the application's line of pg_hba.conf"
    wait_for 30 "the application logs in" on witness psql "$application" -c 'SELECT 1'
    good "the units of the router and the witness work"
}

kill_rpm_primary() {
    local old
    old=$(primary)
    start_writer on witness psql "$application"
    procedure 1 | sed "s/postgresql@.*/$unit/" | do_on "$old" "the kill"
    writer_continues "after the failover"
    stop_writer
    wait_for 60 "$old rejoins" has_voters "$old" 3
    primary_sql 'INSERT INTO ledger VALUES (2)'
    units_run_members "after systemctl kill" '1 2'
}

restore_rpm_cluster() {
    local target
    procedure 2 | sed 's|/mnt/backups|/srv/shared/backups|' | do_on "$(primary)" "backup setup"
    wait_for 180 "the schedule makes the first backup" has_run full
    wait_for 180 "the schedule tests a restore" has_run verify
    target=$(primary_sql 'SELECT now()')
    primary_sql 'INSERT INTO ledger VALUES (3)'
    procedure 3 | sed "s/'1 minute ago'/'$target' --confirm main/" | do_on "$(primary)" "restore --cluster"
    cat "$dir/step.log"
    units_run_members "after backup setup and restore --cluster" '1 2'
    do_on "$(primary)" "a new backup and the cleanup" <<<"pg_hactl backup now; pg_hactl restore cleanup --yes"
}

remove_rpm() {
    local before
    before=$(main_process db3)
    do_on db3 "the removal" <<<"rpm -e pg_ha_$version"
    grep -q "^WARNING: .*will not start again" "$dir/step.log" || bad "the removal warns of the server that needs it"
    [ "$(main_process db3)" = "$before" ] || bad "the removal has stopped the server"
    [ "$(on db3 systemctl show -P Restart "$unit")" = no ] || bad "the removal leaves the drop-in"
    good "removed: the server still runs"
}

check_rpms() {
    local host libraries='libpq5 libprotobuf-lite32 libarchive13 libabsl20220623 libcurl4 libidn12'
    command -v micromamba >/dev/null || die 2 "--rpm needs micromamba, for conda-forge's PostgreSQL"
    mkdir -p "$logs"
    packages+=(rpm patchelf debootstrap)
    need_packages
    version=$pgdg_version
    rm -rf "${dir:?}/home"
    build_rpms "$pgdg_version"
    prepare_common bring_rpms "rpm dbus tzdata $libraries"
    make_network
    for host in "${hosts[@]}"; do boot "$host"; done
    for host in "${hosts[@]}"; do
        wait_for 120 "$host has booted" is_active "$host" ssh
        is_confined "$host" || bad "$host cannot change the machine's clock or kernel"
    done
    prepare_rpm_hosts
    create_rpm_cluster
    create_on_empty_host
    start_rpm_daemons
    kill_rpm_primary
    restore_rpm_cluster
    refuses "$(primary)" "cannot replace the unit" pg_hactl upgrade --to 18 --dry-run
    remove_rpm
}
