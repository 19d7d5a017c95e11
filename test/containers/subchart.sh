# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # unprivileged.sh and lib.sh set the variables
#
# One "helm install" of a parent chart starts Gitea on the image with PostGIS. Gitea then lives through a killed
# primary, a changed setting, a bad value and a changed password. GeoDjango uses a second role and database.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"
# shellcheck source=test/containers/gitea/client.sh
source "$root/test/containers/gitea/client.sh"

nodes=(1 2 3)
gitea=gitea:3000
upgrade=(helm upgrade forge ./chart -f secrets.yaml --wait --timeout 10m)

# write_secrets PASSWORD: that of Gitea.
write_secrets() {
    jq -n --arg own "$PGPASSWORD" --arg gitea "$1" --arg maps $'$(a) p@ss:/%41?#\'"\\ é\n' --rawfile crt tls.crt \
        --rawfile key tls.key --rawfile router router.key \
        '{passwords: {password: $own, $gitea, $maps}, keys: {$crt, $key, $router}}' >secrets.yaml
}
uri_of() { field "secret/$1" .data.uri | base64 -d; }
logs_in() { psql "$1" -XAtwc 'SELECT current_user'; }
gitea_starts() { kubectl get pods -l app=gitea -o 'jsonpath={..uid} {..restartCount}'; }
has_gitea_restarted() { sleep 2 && [ "$(gitea_starts)" != "$first_start" ]; }
may() { [ "$(kubectl auth can-i --as system:serviceaccount:default:db-apply "$@")" = yes ]; }

django() { DATABASE_URI=$maps PYTHONPATH=. /usr/bin/python3 -m django "$@" --settings places.settings; }

# migrate_and_search PLACE EXPECTED
migrate_and_search() {
    quietly django makemigrations places
    quietly django migrate
    [ "$(django shell -c "from places.models import add_and_search; add_and_search($1)")" = "$2" ] ||
        bad "GeoDjango finds $2"
    good "GeoDjango has applied $(django showmigrations | grep -c '\[X]') migrations, and finds within 500 km: $2"
}

for number in 1 2 3; do make_volume "disk$number" 10 ReadWriteOnce; done
start_nodes
cp -r "$root"/test/containers/{gitea/chart,places} .
mkdir chart/charts
cp -r contrib/helm chart/charts/pg-ha
[ "$major" = 15 ] || sed -i 's/\[postgis]/[postgis, vector]/' chart/values.yaml
quietly bash -ec "$(printed Installing 1 | grep openssl)"
write_secrets "it's the first"

begun=$SECONDS
quietly helm install "${upgrade[@]:2}"
good "one command has started Gitea and its database in $((SECONDS - begun)) s"
start_gitea_client
first_start=$(gitea_starts)
first_uri=$(uri_of gitea-database)
maps=$(uri_of maps-database)
[ "$(logs_in "$first_uri") $(logs_in "$maps")" = 'gitea Map "maker"' ] || bad "the URIs log in"
! logs_in "$first_uri?sslmode=disable" 2>/dev/null || bad "the login rule refuses a client without TLS"
{ may patch secret/gitea-database && ! may patch secret/db && ! may list secrets; } ||
    bad "the Jobs may change only their own Secrets"
[ "$major" = 15 ] || [ "$(psql "$maps" -XAtc "SELECT '[0,3]'::vector <-> '[4,0]'")" = 5 ] || bad "pgvector works"

migrate_and_search '"Rome", 12.4964, 41.9028' ''
migrate_and_search '"London", -0.1276, 51.5072' 'London 344'
old=$(primary_pod)
kill_primary
gitea_continues "has lost the primary"
wait_for 300 "the cluster is healthy" is_whole 3
[ "$(primary_pod)" != "$old" ] || bad "another pod is the primary"
say '    area = models.PolygonField(null=True)' >>places/models.py
migrate_and_search '"Brussels", 4.3517, 50.8503' 'Brussels 264 London 344'

begun=$SECONDS
upgrade+=(--set pg-ha.settings.shared_buffers=96MB)
quietly "${upgrade[@]}"
for pod in db-{0,1,2}; do [ "$(in_pod "$pod" psql -XAtc 'SHOW shared_buffers')" = 96MB ] || bad "$pod has 96MB"; done
gitea_continues "has seen shared_buffers change in $((SECONDS - begun)) s"

if "${upgrade[@]}" --set pg-ha.settings.work_mem=plenty >"$dir/step.log" 2>&1 ||
    ! grep 'invalid value.*work_mem.*plenty' "$dir/step.log"; then
    show_log "$dir/step.log"
    bad "a bad value fails the upgrade with its cause"
fi
gitea_continues "has seen an upgrade fail"
[ "$(gitea_starts)" = "$first_start" ] || bad "Gitea has not restarted"

write_secrets 'the #second'
quietly "${upgrade[@]}" --set-json 'pg-ha.databases=[{"name": "gitea", "owner": "gitea"}]' \
    --set-json 'pg-ha.roles=[{"name": "gitea", "passwordSecret": "db", "passwordKey": "gitea",
        "connectionSecret": "gitea-database"}]'
! logs_in "$first_uri" 2>/dev/null || bad "the old password is refused"
quietly logs_in "$(uri_of gitea-database)"
wait_for 300 "Gitea's probe notices the new password" has_gitea_restarted
gitea_continues "has a new password"
[ "$(psql "$maps" -XAtc 'SELECT count(*) FROM places_place')" = 3 ] || bad "a removed database keeps its rows"
quietly kubectl wait --for=condition=Complete job/db-apply-3 --timeout=6m
good "a removed role and database stay, and the Job of the failed upgrade has given way"
check_lost_issue_is_found
