# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # unprivileged.sh and lib.sh set the variables
#
# Starts a Kubernetes cluster of five nodes, inside the namespaces of unprivileged.sh. This network namespace routes
# between the nodes, and has the control plane, CoreDNS, kube-proxy and the clients. No route leads out of it.

# shellcheck source=test/containers/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
# shellcheck source=test/containers/control_plane.sh
source "$root/test/containers/control_plane.sh"
# shellcheck source=test/containers/cgroups.sh
source "$root/test/containers/cgroups.sh"

PATH=$dir/containerd/usr/bin:$dir/tools/bin:$PATH
nodes=(1 2 3 4 5)
declare -A node_process

# This only reads permissions, and tries no change.
check_confinement() {
    local file
    for file in /proc/sys/{vm/overcommit_memory,kernel/panic,kernel/keys/root_maxkeys,net/netfilter/nf_conntrack_max} \
        /proc/sysrq-trigger /sys/module/nf_conntrack/parameters/hashsize; do
        [ ! -w "$file" ] || bad "$file is not writable"
    done
    [ -w /proc/sys/net/ipv4/ip_forward ] || bad "negative control: a setting of this network is writable"
    [ "$(ip -o link | wc -l)" = "$(ip -o link | grep -c -e LOOPBACK -e 'state DOWN')" ] || bad "the network is new"
}

save_state() {
    set +e
    kubectl get nodes,pods,pvc,pv,events -A -o wide --request-timeout=10s >"$logs/objects.log" 2>&1
    cp -r "$work/pod-logs" "$logs"
}

# The kubelet deletes a pod's log with the pod, so this keeps a hard link to each.
keep_pod_logs() {
    local file name
    mkdir pod-logs
    while sleep 3; do
        for file in node?/log/pods/*/*/*.log; do
            name=${file#*/pods/}
            [ -e "pod-logs/${name//\//_}" ] || ln "$file" "pod-logs/${name//\//_}" || true
        done
    done
}

# The images are unpacked once. Each node gets hard links to their files, and its own copy of containerd's databases.
import_images() {
    local archive ctr=(ctr --address /run/import.sock --namespace k8s.io)
    say 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri"]' >import.toml
    daemon import containerd --config import.toml --root "$work/images" --state /run/import --address /run/import.sock
    wait_for 60 "containerd starts" test -S /run/import.sock
    for archive in "$dir"/archives/*; do run_logged ctr "${ctr[@]}" images import "$archive"; done
    archive=$("${ctr[@]}" images list -q | grep "/library/$image\$")
    run_logged ctr "${ctr[@]}" images tag "$archive" "$archive-next"
    kill "${daemons[-1]}"
    wait "${daemons[-1]}"
}

start_node() {
    local name=node$1 file
    mkdir -p "$name"/{lib,log}
    cp -al images "$name/lib/containerd"
    for file in images/*/*.db; do cp --remove-destination "$file" "$name/lib/containerd/${file#images/}"; done
    ip netns add "$name"
    ip link add "$name" type veth peer name eth0 netns "$name"
    ip addr add "10.200.$1.1/24" dev "$name"
    ip link set "$name" up
    ip route add "10.244.$1.0/24" via "10.200.$1.2"
    say 'link set lo up' 'link set eth0 up' "addr add 10.200.$1.2/24 dev eth0" "route add default via 10.200.$1.1" |
        ip -n "$name" -batch -
    # Only this namespace translates a Service's address, so the answer to a pod of the same node must pass it too.
    say "route add default via 10.200.$1.1 table 1" 'rule add priority 1 iif eth0 table main' \
        'rule add priority 2 iif lo table main' 'rule add priority 3 table 1' | ip -n "$name" -batch -
    daemon "$name" run_node "$1"
    # shellcheck disable=SC2034  # for a step that ends a node
    node_process[$name]=$!
}

run_node() {
    cd "node$1" || exit
    enter_cgroup "node$1" 0:0
    exec nsenter --net="/run/netns/node$1" unshare --mount --uts --ipc --cgroup --pid --fork --mount-proc \
        bash "$root/test/containers/node.sh" "$1"
}

# make_volume NAME GIBIBYTES MODE [CLASS]: every node can mount it, as with a cloud's disk. It is in memory, because a
# shared disk stalls votes for seconds.
make_volume() {
    mkdir -p "volumes/$1"
    mount -t tmpfs -o mode=0755 none "volumes/$1"
    mkdir -m 0700 "volumes/$1/lost+found"
    kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  capacity: {storage: $2Gi}
  accessModes: [$3]
  storageClassName: "${4:-}"
  local: {path: $work/volumes/$1}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
}

# Many clusters cache each answer for 30 s, so that a replaced pod keeps its old address for that long.
start_dns() {
    cat >Corefile <<END
cluster.local {
    bind 10.200.0.1
    kubernetes {
        kubeconfig $KUBECONFIG test
        ttl 30
    }
    cache 30
}
. {
    bind 10.200.0.1
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    daemon coredns coredns -conf Corefile
    say 'nameserver 10.200.0.1' 'search default.svc.cluster.local cluster.local' 'options ndots:5' >resolv.conf
    mount --bind resolv.conf /etc/resolv.conf
}

start_proxy() {
    ip route add 10.96.0.0/24 dev node1 src 10.200.0.1
    daemon kube-proxy kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override node1 --oom-score-adj 0 \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}

has_nodes() { [ "$(kubectl get nodes | grep -cw Ready)" = ${#nodes[@]} ]; }

# The volumes must exist before, because a node does not see later mounts.
start_nodes() {
    local node
    daemon kube-scheduler kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
    import_images
    for node in "${nodes[@]}"; do start_node "$node"; done
    daemon pod-logs keep_pod_logs
    wait_for 180 "the nodes are ready" has_nodes
    start_dns
    start_proxy
    good "${#nodes[@]} nodes: $(kubectl get node node1 -o json |
        jq -r '.status.nodeInfo | "kubelet \(.kubeletVersion), \(.containerRuntimeVersion)"'), PostgreSQL $major"
}

trap - EXIT
mount_sys
check_confinement
trap save_state EXIT
# No signal ends the first process of a PID namespace by default.
trap 'exit 1' INT TERM HUP
mount --bind /dev/null /dev/kmsg
sysctl -qw net.ipv4.ip_forward=1
cp -r "$root/contrib" .
start_control_plane '*'
