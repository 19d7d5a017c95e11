# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # cluster.sh sets the variables
#
# Runs clients behind the Service db-write, and judges each operation on the pods of the StatefulSet db by what the
# clients saw. After each operation, every server must have each acknowledged row exactly once.

attempts=$logs/attempts.log
service='host=db-write user=postgres sslmode=require'
failed_steps=0
witnesses=0

quietly() { run_logged command "$@" || bad "$*"; }
through_service() { psql "$service" -XAtqc "$1"; }
in_pod() { kubectl exec "$1" -c postgres -- "${@:2}"; }
primary_pod() { through_service 'SELECT name FROM ha_primary()'; }
current_term() { through_service 'SELECT term FROM ha_cluster'; }
field() { kubectl get "$1" -o "jsonpath={$2}"; }
has_three_zones() { is_true through_service 'SELECT count(DISTINCT zone) = 3 FROM ha_members'; }

create_backup_objects() {
    quietly kubectl create secret generic backup-keys --from-literal=backup.secrets=cipher-pass=0123456789abcdef
    quietly kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
END
}

has_restarted() { [ "$(field "pod/$1" '.status.containerStatuses[0].restartCount')" -gt 0 ]; }
kill_primary() {
    local old
    old=$(primary_pod)
    # The command may end with its container.
    # shellcheck disable=SC2016
    in_pod "$old" sh -c 'kill -KILL $(head -n 1 "$PGDATA/postmaster.pid")' 2>/dev/null || true
    wait_for 120 "the kubelet restarts the container" has_restarted "$old"
}

# drain POD: drains its node.
drain() {
    local node
    node=$(field "pod/$1" .spec.nodeName)
    quietly kubectl drain "$node" --delete-emptydir-data --timeout=300s
    quietly kubectl uncordon "$node"
}

try_eviction() {
    jq -n --arg pod "$1" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {name: $pod}}' |
        kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction?dryRun=All" -f -
}
refuses_eviction() { [[ $(try_eviction "$1" 2>&1) = *TooManyRequests* ]]; }

# is_whole SERVERS: Kubernetes has that many ready servers of the current template, and pg_ha has no other member.
is_whole() {
    local members=$(($1 + witnesses))
    sleep 2 # kubectl is too costly for faster polling
    kubectl get statefulset db -o json | jq -e --argjson count "$1" '.metadata.generation as $generation | .status |
        .observedGeneration == $generation and ([.replicas, .readyReplicas, .updatedReplicas] | unique) == [$count]' &&
        [ "$(field pdb/db .status.currentHealthy)" = $members ] &&
        in_pod db-1 pg_hactl status | tee /dev/stderr | grep "^healthy.* $members voters, $members members"
}

start_clients() {
    wait_for 60 "a client logs in through db-write" through_service 'CREATE TABLE written (id text)'
    /usr/bin/python3 "$root/test/containers/clients.py" "$service" >"$attempts" 2>"$logs/clients.log" &
    clients=$!
    wait_for 60 "the clients write" all_write_since 0
}

all_write_since() {
    awk -v since="$1" '$1 * 1000 > since && $4 == "ok" && ++rows[$2] == 10 { clients++ } END { exit clients < 5 }' \
        "$attempts"
}

# Prints the longest time that a client went without an acknowledged row, and the failures of each kind.
seen_since() {
    awk -v since="$1" '
        $1 * 1000 > since && $4 != "ok" { count[$4]++ }
        $1 * 1000 > since && $4 == "ok" && $1 - last[$2] > longest { longest = $1 - last[$2] }
        $4 == "ok" { last[$2] = $1 }
        END { printf "%.2f %d %d %d\n", longest, count["disconnected"], count["interrupted"], count["failed"] }
    ' "$attempts"
}

# has_rows POD: it has each row of the file "acknowledged", and no row twice.
has_rows() {
    in_pod "$1" psql -XAtc 'TABLE written' | sort >present || return
    ! { comm -23 acknowledged present | sed 's/^/lost: /'; uniq -d present | sed 's/^/doubled: /'; } | grep .
}

check_rows() {
    local number
    awk '$4 == "ok" { print $3 }' "$attempts" | sort >acknowledged
    has_rows "$(primary_pod)" || bad "the primary has each acknowledged row once"
    for ((number = 0; number < $1; number++)); do wait_for 30 "db-$number has the rows" has_rows "db-$number"; done
}

# step NAME SERVERS DISCONNECTS COMMAND...: afterwards the cluster has that many servers. Clients may have lost at most
# DISCONNECTS sessions. A SCRAM exchange cannot move, so each change of primary may interrupt one login. Any other error
# fails the test at its end.
step() {
    local begun first_term downtime disconnected interrupted failed result
    first_term=$(current_term)
    begun=$(now_ms)
    say "$(date +%T) $1" >>"$logs/steps.log"
    "${@:4}"
    wait_for 600 "$1: the cluster is healthy" is_whole "$2"
    wait_for 120 "$1: the clients write" all_write_since "$(now_ms)"
    read -r downtime disconnected interrupted failed < <(seen_since "$begun")
    result="$1 ($((($(now_ms) - begun) / 1000)) s): write downtime $downtime s, $disconnected sessions ended,"
    check_rows "$2"
    result+=" $interrupted logins interrupted, $failed other errors, 0 of $(wc -l <acknowledged) rows lost"
    if ((disconnected <= $3 && interrupted <= $(current_term) - first_term && failed == 0)); then
        good "$result"
    else
        say "not ok  $result"
        failed_steps=$((failed_steps + 1))
    fi
}

stop_clients() {
    local row
    kill "$clients"
    row=$(head -n 1 acknowledged)
    through_service "INSERT INTO written VALUES ('$row')"
    [ "$(has_rows "$(primary_pod)")" = "doubled: $row" ] || bad "negative control: a doubled row is found"
    through_service "DELETE FROM written WHERE id = '$row'"
    [ "$(has_rows "$(primary_pod)")" = "lost: $row" ] || bad "negative control: a lost row is found"
    good "negative controls: a doubled row and a lost row are found"
    [ "$failed_steps" = 0 ] || bad "clients saw errors in $failed_steps steps; clients.log has them"
}
