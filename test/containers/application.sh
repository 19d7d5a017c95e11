# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Gitea and its database start from one Compose file, with the official image's variables and scripts. Gitea then lives
# through a killed primary, a changed setting and a changed password.

# shellcheck source=test/containers/engine.sh
source "$(dirname "${BASH_SOURCE[0]}")/engine.sh"
# shellcheck source=test/containers/gitea/client.sh
source "$root/test/containers/gitea/client.sh"

export COMPOSE_PROJECT_NAME=forge PASSWORD="it's a \"password\""
gitea=127.0.0.1:3000
primary() { echo "forge-$(sql_in forge-db1-1 'SELECT name FROM ha_primary()')-1"; }
as_gitea() { podman exec "$1" psql -XAt -U gitea -d forge -c "$2"; }
started() { podman inspect -f '{{.State.StartedAt}}' forge-gitea-1; }
whole() { wait_for 180 "the cluster is healthy $1" is_healthy forge-db1-1; }
lacks_huge_pages() { podman logs forge-db3-1 2>&1 | grep 'could not map anonymous shared memory'; }

cp "$root/test/containers/gitea/compose.yaml" .
mkdir initdb
say "CREATE TABLE seed AS SELECT '2027-01-01 12:00 US/Eastern'::timestamptz AS moment;" | xz >initdb/1.sql.xz
say "INSERT INTO seed VALUES ('2027-01-01 12:00 Asia/Calcutta');" | zstd >initdb/2.sql.zst

begun=$SECONDS
compose up --wait || bad "docker compose up"
start_gitea_client
good "one command has started Gitea and its database in $((SECONDS - begun)) s"
whole "at first"
[ "$(as_gitea forge-db3-1 "SELECT string_agg(moment::time::text, ' '), min(datcollate) FROM seed, pg_database
    WHERE datname = current_database()")" = '17:00:00 06:30:00|en_US.utf8' ] || bad "the scripts have run once"
good "the database has the official image's locale, and the scripts' rows with old names of time zones"

first_start=$(started)
old=$(primary)
podman kill "$old" >/dev/null
gitea_continues "has lost the primary"
podman start "$old" >/dev/null
whole "with $old"

run_logged ctl podman exec forge-db2-1 sh -c 'pg_hactl config set shared_buffers=48MB && pg_hactl restart --rolling' ||
    bad "the rolling restart"
for name in forge-db{1,2,3}-1; do [ "$(sql_in "$name" 'SHOW shared_buffers')" = 48MB ] || bad "$name has 48MB"; done
gitea_continues "has seen shared_buffers change"
[ "$(started)" = "$first_start" ] || bad "Gitea has not restarted"

PASSWORD='another #password'
sql_in "$(primary)" "ALTER ROLE gitea PASSWORD '$PASSWORD'; ALTER ROLE postgres PASSWORD '$PASSWORD'"
compose rm --stop --force gitea # podman replaces no container while another one shares its network
compose up --wait || bad "docker compose up, with the new password"
gitea_continues "has a new password"

whole "with the new password"
say 'services: {db3: {command: postgres -c max_connections=50 -c huge_pages=on}}' >huge.yaml
compose -f compose.yaml -f huge.yaml up -d db3 || bad "docker compose up, with huge pages"
wait_for 60 "huge_pages=on prevents the start" lacks_huge_pages
compose up --wait db3 || bad "docker compose up, without huge pages"
whole "without the argument"
[ "$(sql_in forge-db3-1 'SHOW huge_pages')" = try ] || bad "the argument has no effect any more"
gitea_continues "has seen a server recover from a bad argument"
check_lost_issue_is_found
