# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# A real API server and its controllers create the manifest's pods, at the Pod Security level "restricted".  Podman then
# runs each pod's container with its arguments, environment, user and mounts, and this script runs its readiness probe.
# A shared volume is added for the backup commands.

# shellcheck source=test/containers/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
# shellcheck source=test/containers/control_plane.sh
source "$root/test/containers/control_plane.sh"

manifest=$root/contrib/container/kubernetes.yaml
has_pods() { [ "$(kubectl get pods -o name | wc -l)" = "$1" ]; }

apply_manifest() {
    local apply=(kubectl apply --validate=strict --warnings-as-errors -f)
    run_logged secrets eval "$(printed Installing | sed "s/'a password'/\"\$PGPASSWORD\"/")"
    if sed '/runAsNonRoot/d' "$manifest" | "${apply[@]}" - --dry-run=server >"$dir/step.log" 2>&1 ||
        ! grep -q runAsNonRoot "$dir/step.log"; then
        bad "negative control: the level refuses a pod that may run as root"
    fi
    run_logged manifest "${apply[@]}" "$manifest" || bad "the API server accepts the manifest"
    wait_for 120 "five pods are admitted" has_pods 5
    good "Kubernetes $(kubectl version -o json | jq -r .serverVersion.gitVersion) admits all pods as \"restricted\""
    kubectl get pods,secrets,configmaps,services -o json >objects.json
}

upgrade_shop() { helm upgrade --install shop ./shop -n shop --create-namespace "$@" >"$dir/step.log" 2>&1; }
shop_servers() { kubectl get statefulsets -n shop -o 'jsonpath={.items[*].metadata.uid}'; }

upgrade_subchart_of_1_4() {
    local before values
    mkdir -p shop/charts
    say '{apiVersion: v2, name: shop, version: 1.0.0}' >shop/Chart.yaml
    git -C "$root" archive --prefix=pg-ha/ 559379e4:contrib/helm | tar -xC shop/charts
    upgrade_shop || bad "the subchart of 1.4 installs: $(cat "$dir/step.log")"
    before=$(shop_servers)
    rm -r shop/charts/pg-ha
    cp -r "$root/contrib/helm" shop/charts/pg-ha
    for values in pg-ha.replicas=3 pg-ha.nameOverride=db; do
        if upgrade_shop --set $values || ! grep -q 'set fullnameOverride to shop' "$dir/step.log"; then
            bad "the upgrade of a subchart with only $values is refused"
        fi
    done
    upgrade_shop --set pg-ha.fullnameOverride=shop || bad "the subchart upgrades: $(cat "$dir/step.log")"
    [ "$(shop_servers)" = "$before" ] || bad "the subchart keeps its servers"
    good "a subchart of 1.4 upgrades with fullnameOverride, and never gets other servers without it"
}

# query POD FILTER: $pod is its specification, and the input is its container.
query() {
    jq -r --arg name "$1" --arg work "$work" '.items as $all |
        def object($kind; $name): $all[] | select(.kind == $kind and .metadata.name == $name);
        object("Pod"; $name).spec as $pod | $pod.containers[0] | '"$2" objects.json
}

# As a kubelet leaves them: root owns each volume, and fsGroup may use it.
# shellcheck disable=SC2016
make_volumes() {
    local path mode content
    query "$1" '"\($name)/\($pod.volumes[].name)"' | xargs install -d -m 2775
    query "$1" '$pod.volumes[] | select(.secret) as $v | object("Secret"; .secret.secretName).data | to_entries[] |
        "\($name)/\($v.name)/\(.key) \($v.secret.defaultMode) \(.value)"' | while read -r path mode content; do
        base64 -d <<<"$content" >"$path"
        chmod "$(printf %o "$mode")" "$path"
    done
    chgrp -R "$(query "$1" '$pod.securityContext.fsGroup')" "$1"
}

# shellcheck disable=SC2016
run_pod() {
    local arguments
    make_volumes "$1"
    mapfile -t arguments < <(query "$1" '
        "--user=\($pod.securityContext | "\(.runAsUser):\(.runAsGroup)")",
        ($pod | select(.subdomain) | "--hostname=\(.hostname)", "--network-alias=\(.hostname).\(.subdomain)"),
        (select($pod.shareProcessNamespace) | "--init"),
        (.securityContext | "--cap-drop=\(.capabilities.drop[])",
            (select(.allowPrivilegeEscalation == false) | "--security-opt=no-new-privileges"),
            (select(.readOnlyRootFilesystem) | "--read-only", "--read-only-tmpfs=false")),
        (.env[]? | select(.valueFrom.fieldRef | not) | "--env=\(.name)=" + (.value //
            (.valueFrom.secretKeyRef | values | .key as $key | object("Secret"; .name).data[$key] | @base64d) //
            (.valueFrom.configMapKeyRef | .key as $key | object("ConfigMap"; .name).data[$key]))),
        (.volumeMounts[] | "--volume=\($work)/\($name)/\(.name):\(.mountPath):\(if .readOnly then "ro" else "rw" end)"),
        (.command | values | "--entrypoint=\(tojson)"), env.image, .args[]')
    podman run -d --pull=never --no-healthcheck --name "$1" --network pods -v "$work/backups:/mnt/backups" \
        "${arguments[@]}" >/dev/null
}

address_of() { podman inspect -f '{{.NetworkSettings.Networks.pods.IPAddress}}' "$1"; }

# shellcheck disable=SC2016
is_ready() {
    local command
    mapfile -t command < <(query "$1" '.readinessProbe.exec.command[]?')
    if [ ${#command[@]} -gt 0 ]; then
        podman exec "$1" "${command[@]}"
    else
        curl -fsS --noproxy '*' -m 5 "http://$(address_of "$1"):$(query "$1" \
            '.readinessProbe.httpGet as $get | .ports[] | select(.name == $get.port) |
            "\(.containerPort)\($get.path)"')"
    fi
}

# service NAME: where it leads on the first router.
service() {
    echo "host=$(address_of "${routers[0]}") user=app port=$(query "${routers[0]}" \
        ".ports[] | select(.name == object(\"Service\"; \"$1\").spec.ports[0].targetPort).containerPort")"
}
in_pod() { run_logged in-pod podman exec "$@" || bad "$*"; }
listens() { (exec 3<>"/dev/tcp/$(address_of "$1")/6433"); }

"$root/scripts/kubernetes-manifest" | diff -u "$manifest" - || bad "the manifest is what the chart gives"
start_control_plane statefulset,deployment,replicaset,serviceaccount
apply_manifest
upgrade_subchart_of_1_4
mapfile -t routers < <(kubectl get pods -l app=db-router -o name | cut -d / -f 2)
{ kill -KILL "${daemons[@]}" && wait; } 2>/dev/null # the control plane has done its part
daemons=()
podman network create pods >/dev/null
mkdir -m 1777 backups
for pod in "${routers[@]}"; do run_pod "$pod"; done
wait_for 60 "a router listens" listens "${routers[0]}"
! is_ready "${routers[0]}" >/dev/null || bad "a router that reaches no member is not ready"
for pod in db-0 db-1 db-2; do run_pod "$pod"; done
for pod in db-0 db-1 db-2 "${routers[@]}"; do wait_for 300 "$pod is ready" is_ready "$pod"; done
wait_for 120 "the cluster is healthy" is_healthy db-0
good "podman runs the five containers, and their readiness probes pass"

# The manual's command, on a standby.
# shellcheck disable=SC2016
in_pod db-1 sh -c 'PGPASSWORD=$POSTGRES_PASSWORD psql "$@"' - -h "$(address_of "${routers[0]}")" -p 6432 \
    -c "CREATE ROLE app LOGIN PASSWORD \$\$$PGPASSWORD\$\$" -c 'CREATE DATABASE app OWNER app'
start_writer psql "$(service db-write)"
[ "$(psql "$(service db-read)" -XAtc 'SHOW transaction_read_only')" = on ] || bad "db-read is read-only"
old=$(sql_in db-1 'SELECT name FROM ha_primary()')
other=$(sql_in db-1 'SELECT min(name) FROM ha_members WHERE NOT is_primary')
podman rm -f -t 0 "$(podman kill "$old")" >/dev/null
wait_for 60 "another primary is elected" has_other_primary "$other" "$old"
writer_continues "after the failover"
run_pod "$old"
wait_for 180 "$old is back" is_healthy "$old"
good "$old was killed and replaced, and has rejoined from a new address"

in_pod db-0 pg_hactl backup setup --repository /mnt/backups
primary=$(sql_in db-1 'SELECT name FROM ha_primary()')
for command in 'backup '{now,list,check,verify} 'restore --to latest' 'restore --remove'; do
    # shellcheck disable=SC2086
    in_pod "$primary" pg_hactl $command
done
good "backups and a scratch restore work inside a container"
stop_writer
