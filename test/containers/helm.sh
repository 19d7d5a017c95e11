# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # unprivileged.sh and lib.sh set the variables
#
# Helm installs the chart on five kubelets as docs/kubernetes.md prints it, and upgrades it under load: with backups,
# with a wrong option for them, and with more servers.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"

upgrade() { quietly helm upgrade db contrib/helm --reuse-values "$@"; }
setup_says() { kubectl logs db-0 | grep "$1"; }
backups() { in_pod "$(primary_pod)" pg_hactl backup list --json; }
has_backup() { backups | jq -e '.encrypted and .backups != []'; }
has_pool() { psql "$service dbname=pgbouncer" -XAtc 'SHOW POOLS' | grep transaction; }

set_up_backups() {
    run_printed 'Helm chart' 2
    wait_for 180 "the schedule takes an encrypted backup" has_backup
    quietly in_pod "$(primary_pod)" pg_hactl backup check
}

# Only the first pod runs the setup, so it must stay unready and say why.
give_wrong_option() {
    upgrade --set 'backups.options={--option=keep-ful-backups=4}'
    wait_for 300 "the setup reports the wrong option" setup_says keep-ful-backups
    ! kubectl wait --for=condition=Ready pod/db-0 --timeout=60s 2>/dev/null || bad "db-0 is not ready"
    upgrade --set 'backups.options={--keep-full=4}'
    wait_for 400 "the corrected setup succeeds" setup_says 'backups are set up'
}

for number in 1 2 3 4 5; do make_volume "disk$number" 50 ReadWriteOnce fast; done
make_volume shared 1 ReadWriteMany
start_nodes

PGPASSWORD='a password'
run_printed Installing 1
run_printed 'Helm chart' 1
wait_for 120 "the cluster is healthy" is_whole 3
start_clients
[ "$(kubectl get pvc data-db-0 -o jsonpath='{.spec.storageClassName}')" = fast ] || bad "the claims have the class"
wait_for 30 "the routers pool" has_pool
good "helm has installed the chart, with pooling routers"

create_backup_objects
step "upgrade with backups" 3 0 set_up_backups
step "wrong and corrected option" 3 0 give_wrong_option
step "upgrade to 5 servers" 5 0 upgrade --set replicas=5
quietly in_pod db-4 pg_hactl backup verify
if helm upgrade db contrib/helm --reuse-values --set replicas=3 >"$dir/step.log" 2>&1 ||
    ! grep -q 'one at a time' "$dir/step.log"; then
    bad "the chart refuses to remove two servers at once"
fi
good "a new server restores the backup, and the chart refuses to remove two servers at once"
stop_clients
