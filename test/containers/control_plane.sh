# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # common.sh sets the variables
#
# Starts etcd, the API server and the controllers of Kubernetes. The default namespace admits only "restricted" pods.

export KUBECONFIG=$work/kubeconfig
kubectl() { "$dir/tools/bin/kubectl" "$@"; }

# start_control_plane CONTROLLER,...
start_control_plane() {
    local token
    token=$(openssl rand -hex 16)
    say "$token,admin,1,system:masters" >tokens.csv
    openssl genrsa -out accounts.key 2048
    ip addr add 10.200.0.1/32 dev lo # the API server advertises no loopback address
    daemon etcd "$dir/tools/bin/etcd" --data-dir etcd --unsafe-no-fsync
    daemon kube-apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certs \
        --advertise-address=10.200.0.1 --token-auth-file=tokens.csv --service-account-key-file=accounts.key \
        --service-account-signing-key-file=accounts.key --service-account-issuer=test \
        --service-cluster-ip-range=10.96.0.0/24 --kubelet-preferred-address-types=InternalIP \
        --feature-gates=PodTopologyLabelsAdmission=true --authorization-mode=RBAC
    {
        kubectl config set-cluster test --server=https://10.200.0.1:6443 --certificate-authority=certs/apiserver.crt
        kubectl config set-credentials admin --token="$token"
        kubectl config set-context test --cluster=test --user=admin
        kubectl config use-context test
    } >/dev/null
    wait_for 180 "the API server is ready" kubectl get --raw /readyz
    daemon kube-controller-manager kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false \
        --secure-port=0 --flex-volume-plugin-dir="$work/plugins" \
        --root-ca-file=certs/apiserver.crt --controllers="$1"
    wait_for 120 "the controllers run" kubectl get serviceaccount default
    kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted >/dev/null
}
