# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Two servers and a witness under load, with backups. They have a user ID that the image lacks, and the kubelet opens
# their files to the group at each start. The manual's procedures for a larger volume and a dead node run as printed.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"

nodes=(1 2 3 4)
witnesses=1

drain_witness() {
    drain db-witness-0
    refuses_eviction db-0 || bad "no server can be evicted while the witness is away"
}

enlarge_volumes() {
    local pod
    pod=$(field pod/db-0 .metadata.uid)
    run_printed 'Enlarging the volumes'
    [ "$(field pod/db-0 .metadata.uid)" = "$pod" ] || bad "no pod restarts"
    [ "$(field pvc/data-db-1 ..requests.storage) $(field sts/db ..requests.storage)" = '100Gi 100Gi' ] ||
        bad "the claims and their template have the new size"
}

# The end of a node's first process ends all its others.
lose_node() {
    local node
    node=$(field "pod/$(primary_pod)" .spec.nodeName)
    ip link set "$node" down
    kill -KILL "$(pgrep -P "${node_process[$node]}")"
    quietly kubectl wait --for=condition=Ready=Unknown "node/$node" --timeout=3m
    quietly bash -ec "$(printed 'A dead node' | sed "s/NODE/$node/")"
}

has_tested_backup() {
    sleep 2
    through_service "SELECT 1 FROM ha_backup_history WHERE kind = 'verify' AND outcome = 'ok'" | grep .
}

for number in 1 2 3; do make_volume "disk$number" 50 ReadWriteOnce fast; done
make_volume shared 1 ReadWriteMany
start_nodes
create_backup_objects
quietly kubectl create -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast}
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
END
# The routers have node1 to themselves, until a server needs it.
cat >values.yaml <<END
storage: {size: 50Gi, className: fast}
backups: {repository: /mnt/backups, claim: backups, secret: backup-keys}
podSpec: &pod
  securityContext: {runAsUser: 12345, runAsGroup: 23456, fsGroup: 34567, fsGroupChangePolicy: Always}
witness: {podSpec: *pod}
router:
  podSpec: {<<: *pod, nodeSelector: {kubernetes.io/hostname: node1}, tolerations: [{key: routers, operator: Exists}]}
END
quietly kubectl taint node node1 routers:NoSchedule

PGPASSWORD='a password'
run_printed Installing 1
run_printed 'Two servers and a witness' 1
wait_for 300 "the cluster is healthy" is_whole 2
start_clients
has_three_zones || bad "the members know their three zones"
wait_for 300 "the schedule takes a backup and tests it" has_tested_backup
quietly in_pod db-1 pg_hactl backup verify
good "two servers and a witness run in three zones as user $(in_pod db-0 id -u), and their backup restores"

step "drained node of the witness" 2 0 drain_witness
step "larger volumes" 2 0 enlarge_volumes
quietly kubectl taint node node1 routers-
step "dead node of the primary" 2 0 lose_node
stop_clients
