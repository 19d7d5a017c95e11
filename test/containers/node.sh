# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
#
# node.sh NUMBER: the first process of one Kubernetes node, in namespaces of its own. It runs containerd and a kubelet.
# cluster.sh has prepared its network and its directory, which is the current one.
set -euo pipefail

# shellcheck source=test/containers/cgroups.sh
source "$(dirname "${BASH_SOURCE[0]}")/cgroups.sh"

# Outside the user namespace of unprivileged.sh, the next lines would change the machine.
grep -q ' 1900000000 ' /proc/self/uid_map || exit 2
hostname "node$1"
umount -R /sys/fs/cgroup
mount_sys
mount -t tmpfs none /run
mount --bind lib /var/lib
mount --bind log /var/log
mount --make-rshared /

mkdir cni
cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.$1.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "${dir:?}/containerd/usr/lib/cni", conf_dir = "$PWD/cni"}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [10.200.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
# The nodes share the machine's disk, whose use must not evict a pod or delete the image.
localStorageCapacityIsolation: false
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
END

containerd --config containerd.toml &
until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done
kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.$1.2" \
    --node-labels "topology.kubernetes.io/zone=Zone.$(($1 % 3))" &
wait
