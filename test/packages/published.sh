# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034  # scripts/check-packages sets and reads the variables
#
# What a signed repository must pass before it is published. Hosts without PostgreSQL get it only from a web server on
# their loopback device. They refuse an altered package, form a cluster, fail over and restore a backup.

web=http://127.0.0.1:8080

bring_dependencies() {
    bring_release
    rm -rf "$dir/www"
    mkdir "$dir/www"
    mv "$dir/common/root/srv/pg_ha" "$dir/www/$suite"
    sed -i "s|^URIs: .*|URIs: $web/$suite|" "$dir/www/$suite/pg_ha.sources"
}

serve_release() {
    ip netns exec "$space-$1" python3 -m http.server -b 127.0.0.1 -d "$dir/www" "${web##*:}" &>"$logs/web-$1.log" &
    booted[web-$1]=$!
    wait_for 120 "$1 has booted" is_active "$1" multi-user.target
    wait_for 60 "$1 reaches the web server" on "$1" curl -fs $web
    is_confined "$1" || bad "$1 cannot change the machine's clock or kernel"
}

installation() {
    block docs/publishing.md "Installing the published files" 0 1 |
        sed "s|\\\$URL/bookworm|$web/$suite|; s/ && /; /; 1 i export DEBIAN_FRONTEND=noninteractive"
}

refuse_altered_package() {
    local served=$dir/www/$suite/${extension##*/}
    printf altered | dd of="$served" bs=1 seek=2000 conv=notrunc status=none
    refuses witness 'Hash Sum mismatch' sh -ec "$(installation)"
    on witness test ! -e /usr/bin/pg_hactl || bad "the altered package is not installed"
    cp "$extension" "$served"
    good "apt refuses an altered package"
}

# An operator types the same lines on all hosts at once.
install_everywhere() {
    local host
    local -A installing
    for host in "${servers[@]}"; do
        installation | on "$host" &>"$logs/install-$host.log" &
        installing[$host]=$!
    done
    for host in "${servers[@]}"; do
        wait "${installing[$host]}" || { show_log "$logs/install-$host.log"; bad "the installation on $host"; }
    done
    good "three hosts have installed PostgreSQL $version and pg_ha, in $((($(now_ms) - begun) / 1000)) s"
}

restore_dropped_table() {
    local host target
    do_on db1 "backup setup" <<<"pg_hactl backup setup --repository /srv/shared/backups"
    good "backups are set up; waiting for the first one and its test"
    wait_for 300 "the schedule makes a backup and tests it" has_run verify
    good "the schedule has made a backup and tested it"
    primary_sql 'CREATE TABLE ledger AS SELECT 1 AS id'
    target=$(primary_sql 'SELECT now()')
    primary_sql 'DROP TABLE ledger'
    on "$(primary)" timeout --foreground 900 pg_hactl restore --cluster --to "$target" --confirm main </dev/null ||
        bad "the restore"
    for host in "${servers[@]}"; do wait_for 60 "$host has the dropped table again" ledger_is "$host" 1; done
    good "a restore has brought a dropped table back on all members"
}

check_published() {
    local host
    prepare_common bring_dependencies curl
    make_network
    for host in "${hosts[@]}"; do boot "$host"; done
    for host in "${hosts[@]}"; do serve_release "$host"; done
    refuse_altered_package
    begun=$(now_ms)
    install_everywhere
    set_up_servers
    fail_over db1 db2
    good "from bare hosts of $suite to a cluster that has failed over: $((($(now_ms) - begun) / 1000)) s"
    restore_dropped_table
    set_up_witness
}
