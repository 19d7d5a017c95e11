# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# The image on a stand-in for the official one. Its servers run under a user ID without a name, one with another name,
# and one that the runtime names.

# shellcheck source=test/containers/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# run_server NAME OPTION...
run_server() {
    podman run -d --pull=never --init --name "$1" --hostname "$1" --network site --cap-drop ALL "${@:2}" \
        -v "$1:/var/lib/postgresql/data" \
        -e PG_HA_HOSTS=db1,db2,db3 -e "POSTGRES_PASSWORD=$PGPASSWORD" "$image-layer" >/dev/null
}
nameless=(--user 1000660000:0 --passwd=false)

podman network create site >/dev/null
run_server db1 "${nameless[@]}"
run_server db2 --user 65534:65534
run_server db3 --user 26:26
wait_for 300 "the cluster is healthy" is_healthy db1
sql_in db1 "CREATE EXTENSION ip4r; CREATE TABLE kept AS SELECT '10.0.0.1'::ip4"
[ "$(sql_in db1 'SELECT DISTINCT datdba::regrole, datcollate FROM pg_database')" = 'postgres|en_US.utf8' ] ||
    bad "the superuser is postgres, and the locale is the base image's"
for name in db1 db2 db3; do podman healthcheck run $name || bad "$name passes its health check"; done
good "three user IDs form a cluster, with the base image's extension and locale"

podman rm -f -t 0 db1 >/dev/null
wait_for 60 "another primary is elected" has_other_primary db2 db1
run_server db1 --user 999
{ [ "$(podman wait db1)" = 4 ] && podman logs db1 2>&1 | grep 'belongs to user ID 1000660000' >/dev/null; } ||
    bad "another user's volume is refused"
podman rm db1 >/dev/null
chmod -R g+rwX "$(podman volume inspect -f '{{.Mountpoint}}' db1)"
run_server db1 "${nameless[@]}"
wait_for 180 "db1 is back" is_healthy db1
[ "$(sql_in db1 'TABLE kept')" = 10.0.0.1 ] || bad "db1 has the row"
good "a new container rejoins after a failover, although its volume was opened to the group"
