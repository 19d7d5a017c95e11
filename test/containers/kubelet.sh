# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # unprivileged.sh and lib.sh set the variables
#
# Five kubelets run the unchanged Kubernetes manifest, while clients write through its Service. The procedures of
# docs/kubernetes.md run as they are printed.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"

has_other_primary() { [ "$(primary_pod)" != "$1" ]; }

make_primary() {
    [ "$(primary_pod)" = "$1" ] || quietly in_pod "$1" pg_hactl switchover --to "$1"
}

delete_primary() {
    local old
    old=$(primary_pod)
    quietly kubectl delete pod "$old"
    has_other_primary "$old" || bad "another pod is the primary"
}

# update NUMBER LABEL: runs that block of the manual, whose new image is this one under another tag.
update() {
    quietly bash -ec "$(printed 'Updating the image' "$1" | sed "s/NEW_IMAGE/$image-next/")"
    wait_for 120 "all pods have the new image" has_only_new_image "$2"
}
has_only_new_image() {
    kubectl get pods -l "app=$1" -o json |
        jq -e --arg image "$image-next" '[.items[].spec.containers[0].image] | unique == [$image]'
}

# The manual's first command must block evictions before any voter stops, because a probe notices that too late.
shrink() {
    local commands
    commands=$(printed 'Adding and removing pods' 2)
    wait_for 60 "negative control: an eviction is allowed at first" try_eviction db-1
    quietly bash -ec "${commands%%$'\n'*}"
    [[ $(try_eviction db-1 2>&1) = *PodDisruptionBudget* ]] || bad "no eviction is allowed while the cluster shrinks"
    quietly timeout --foreground 900 bash -ec "${commands#*$'\n'}"
}

# db-0 is the pod that created the cluster, and must not create another one on its new volume.
lose_volume() {
    local volume
    volume=$(field pvc/data-db-0 .spec.volumeName)
    kill_primary
    run_printed 'Replacing a volume'
    wait_for 300 "db-0 is back" is_whole 3
    [ "$(field pvc/data-db-0 .spec.volumeName)" != "$volume" ] || bad "db-0 has another volume"
}

for number in 1 2 3 4 5 6; do make_volume "disk$number" 10 ReadWriteOnce; done
start_nodes

PGPASSWORD='a password'
begun=$SECONDS
run_printed Installing 1
run_printed Installing 2
wait_for 120 "the cluster is healthy" is_whole 3
start_clients
[ "$(psql "$service host=db-read" -XAtc 'SELECT pg_is_in_recovery()')" = t ] || bad "db-read leads to a standby"
good "fresh start: clients write after $((SECONDS - begun)) s"

step "no fault" 3 0 sleep 10
step "deleted primary pod" 3 0 delete_primary
step "killed primary" 3 0 kill_primary
step "rolling update of the servers" 3 0 update 1 db
# Each of the four sessions may move to the other old router first.
step "rolling update of the routers" 3 8 update 2 db-router
[ "$(cat pod-logs/*_router_* | grep -c 'shutting down; transactions have 10 s')" = 2 ] ||
    bad "both old routers have let open transactions finish"
step "scaling from 3 to 5" 5 0 run_printed 'Adding and removing pods' 1
step "switchover to db-4" 5 0 make_primary db-4
step "scaling from 5 to 3" 3 0 shrink
wait_for 60 "an eviction is allowed again" try_eviction db-1
step "switchover to db-0" 3 0 make_primary db-0
step "lost volume of the primary" 3 0 lose_volume
# A router may run on that node too.
step "drained node of the primary" 3 4 drain "$(primary_pod)"
stop_clients
