# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # unprivileged.sh and lib.sh set the variables
#
# A release with encrypted backups in S3 (SeaweedFS) loses its pods and volumes. The commands of docs/kubernetes.md
# must bring back every row, and a cluster that archives again. The output is the transcript.

# shellcheck source=test/containers/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"
# shellcheck source=test/containers/load.sh
source "$root/test/containers/load.sh"

nodes=(1 2 3)
s3_host=10.200.0.1
digest="SELECT count(*), md5(string_agg(note, '' ORDER BY id)) FROM orders"

show() { say "+ $*" && { "$@" || bad "$*"; }; }
show_printed() { run_printed "$@" && cat "$logs/printed.log"; }
on_primary() { show kubectl exec "$(primary_pod)" -- "$@"; }
add_orders() { on_primary psql -c "INSERT INTO orders SELECT id, md5(random()::text) FROM generate_series($1, $2) id"; }
has_backup() { sleep 2 && in_pod db-0 pg_hactl backup list --json | jq -e '.encrypted and .backups != []'; }
first_pod_says() { sleep 2 && kubectl logs db-0 | grep -A 1 "$1"; }
pod_ids() { kubectl get pods -l app=db -o 'jsonpath={.items[*].metadata.uid}'; }

start_s3() {
    quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$s3_host" \
        -addext "subjectAltName=DNS:$s3_host,IP:$s3_host" -keyout s3.key -out s3.crt
    jq -n '{identities: [{name: "test", credentials: [{accessKey: "test-key", secretKey: "test-secret"}],
        actions: ["Admin", "Read", "Write", "List"]}]}' >s3.json
    mkdir weed
    daemon weed weed -logdir=weed server -dir=weed "-ip=$s3_host" "-ip.bind=$s3_host" -master.telemetry=false \
        -master.volumeSizeLimitMB=64 -volume.max=30 -s3 -s3.port=8333 -s3.port.iceberg=0 -s3.config=s3.json \
        -s3.cert.file=s3.crt -s3.key.file=s3.key -s3.localSocket=/run/s3.sock -filer.localSocket=/run/filer.sock
    wait_for 180 "the bucket exists" curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -X PUT --cacert s3.crt \
        -u test-key:test-secret "https://$s3_host:8333/backups"
}

create_secrets() {
    run_printed Installing 1
    quietly kubectl create secret generic backup-keys --from-file=backup.secrets --from-file=s3.crt
}

# A released volume is never bound again, so the new claims get the other three.
for number in 1 2 3 4 5 6; do make_volume "disk$number" 10 ReadWriteOnce; done
start_nodes
start_s3
say s3-key=test-key s3-key-secret=test-secret cipher-pass=0123456789abcdef >backup.secrets
cat >values.yaml <<END
backups:
  repository: s3://backups/shop
  secret: backup-keys
  options: ["--s3-endpoint=$s3_host:8333", --option=repo1-storage-ca-file=/etc/pg_ha_backup/s3.crt]
END
PGPASSWORD='a password'
create_secrets
show cat values.yaml
show helm install db contrib/helm -f values.yaml --wait --timeout 15m
wait_for 120 "a client logs in" through_service 'CREATE TABLE orders (id int PRIMARY KEY, note text)'
add_orders 1 1000
wait_for 300 "the schedule takes an encrypted backup" has_backup
add_orders 1001 2000
archive_wal through_service
on_primary psql -c "$digest"
before=$(through_service "$digest")
good "the site has backups in S3, and rows that are only in the WAL"

show helm uninstall db --wait
show kubectl delete pvc,secrets --all
create_secrets
show helm install db contrib/helm -f values.yaml
wait_for 300 "the first pod names the choices" first_pod_says 'has data of an earlier cluster'
cat "$dir/last"
show kubectl get pods
in_pod db-0 test ! -e /var/lib/postgresql/data/main || bad "no database is created"
pods=$(pod_ids)
good "with the same values and empty volumes, the servers wait"

show_printed 'Restoring in Kubernetes' 1
wait_for 120 "a client logs in again" through_service "$digest"
for pod in db-{0,1,2}; do
    show kubectl exec "$pod" -- psql -XAtc "$digest"
    [ "$(in_pod "$pod" psql -XAtc "$digest")" = "$before" ] || bad "$pod has the rows"
done
[ "$(through_service 'SELECT archived_count FROM pg_stat_archiver')" = 0 ] || bad "nothing is archived yet"
good "one value has restored every row on all servers"

show_printed 'Restoring in Kubernetes' 2
add_orders 2001 3000
archive_wal through_service
wait_for 300 "the cluster is healthy" is_whole 3
on_primary pg_hactl status
[ "$(pod_ids)" = "$pods" ] || bad "the value replaces no pod"
good "the restored cluster is healthy, and archives again"
