# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# A release of the last chart and image is upgraded in place under load. Its certificate is then renewed, a node is
# drained, and it is scaled down by two servers at once.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"

identities() { kubectl get pvc/data-db-{0,1,2} sts/db deploy/db-router svc/db{,-write,-read} -o "jsonpath={..uid}"; }

# issue NAME: writes the Secret as cert-manager does.
issue() {
    quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$1" \
        -keyout tls.key -out tls.crt
    kubectl create secret generic db-tls --type kubernetes.io/tls --from-file={tls.crt,tls.key,ca.crt=tls.crt} \
        --dry-run=client -o yaml | kubectl apply -f - >/dev/null
}

upgrade_release() {
    helm get values db -o yaml | grep -v '^image:' >values.yaml
    say 'tlsSecret: db-tls' >>values.yaml
    # This variable applies only to an empty cluster, so the upgrade must ignore it.
    say 'podSpec: {containers: [{name: postgres, env: [{name: POSTGRES_USER, value: shop}]}]}' >>values.yaml
    quietly bash -ec "$(printed 'Upgrading the chart' | sed "s/NEW_IMAGE/$image/")"
}

addresses_of() { getent hosts "$1" | cut -d ' ' -f 1; }
presents() { openssl s_client -starttls postgres -connect "$1" </dev/null | grep "^subject=.*$2"; }

# check_pods SERVICE COUNT PORT METRICS_PORT
check_pods() {
    local address
    [ "$(addresses_of "$1" | wc -l)" = "$2" ] || bad "$1 has $2 addresses"
    for address in $(addresses_of "$1"); do
        wait_for 240 "$address presents the renewed certificate" presents "$address:$3" renewed
        curl -fsS "http://$address:$4/metrics" | grep '^pg_ha_.*certificate_seconds_left' >/dev/null ||
            bad "$address reports the expiry"
    done
}

renew() {
    issue renewed
    check_pods db-metrics 3 5432 8008
    check_pods db-router-metrics 2 6432 6434
}

# Argo CD applies the output of "helm template", in which the chart cannot see the present number.
shrink_at_once() {
    local pod
    helm template db contrib/helm -f values.yaml --set "image=$image" >three.yaml
    quietly kubectl apply --server-side --force-conflicts -f three.yaml
    quietly kubectl wait --for=delete pod/db-{3,4} --timeout=5m
    quietly kubectl wait '--for=jsonpath={.status.currentHealthy}=0' pdb/db --timeout=2m
    for pod in db-{0,1,2}; do
        refuses_eviction "$pod" || bad "$pod cannot be evicted without a spare vote"
        quietly curl -fsS "http://$pod.db:8008/readiness" # negative control: the plain probe would allow it
    done
    for pod in db-{3,4}; do wait_for 120 "$pod is removed" in_pod db-0 pg_hactl remove "$pod"; done
}

for number in 1 2 3 4 5; do make_volume "disk$number" 10 ReadWriteOnce; done
start_nodes

PGPASSWORD='a password'
run_printed Installing 1
quietly helm install db "$dir/old/contrib/helm" --set image=pg_ha:old,router.poolMode=transaction --wait --timeout 10m
wait_for 120 "the cluster is healthy" is_whole 3
start_clients
good "the last chart runs $(in_pod db-0 pg_hactl --version)"

before=$(identities)
issue first
# Each of the four sessions may move to the other old router first.
step "upgrade of the chart and the image" 3 8 upgrade_release
[ "$(identities)" = "$before" ] || bad "the objects and claims are the same"
is_true through_service "SELECT to_regrole('shop') IS NULL" || bad "existing data gets no role"
has_three_zones || bad "the members know their three zones"
good "the same objects run $(in_pod db-0 pg_hactl --version), in three zones"

step "renewed certificate" 3 0 renew
step "drained node of the primary" 3 4 drain "$(primary_pod)"
step "scaling from 3 to 5" 5 0 quietly helm upgrade db contrib/helm --reuse-values --set replicas=5
step "scaling from 5 to 3 at once" 3 0 shrink_at_once
wait_for 60 "an eviction is allowed again" try_eviction db-1
good "no eviction was allowed until the stopped members were removed"
stop_clients
