# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Checks the Helm chart without a cluster: the manifest is generated from it, its values reach the objects, and it
# refuses bad values with a message that names them.

# shellcheck source=test/containers/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

chart=$root/contrib/helm
manifest=$root/contrib/container/kubernetes.yaml
release=db
render() { helm template "$release" "$chart" "$@" >"$dir/step.log" 2>&1; }
complain() { show_log "$dir/step.log" && bad "$@"; }

# gives VALUES TEXT
gives() { { render --set "$1" && grep -qF -- "$2" "$dir/step.log"; } || complain "$1 gives $2"; }
omits() { { render --set "$1" && ! grep -qF -- "$2" "$dir/step.log"; } || complain "$1 omits $2"; }
refuses() { { ! render --set "$1" && grep -qF -- "$2" "$dir/step.log"; } || complain "$1 is refused with: $2"; }

run_logged helm-lint helm lint --strict "$chart" || bad "helm lint"
"$root/scripts/kubernetes-manifest" >generated.yaml
diff -u "$manifest" generated.yaml || bad "the manifest agrees with the chart; run scripts/kubernetes-manifest"
grep -qF "image: \"$image\"" "$manifest" || bad "the chart's default image is $image"
good "the manifest is the chart with its default values"

gives image=example/pg_ha:2 'image: "example/pg_ha:2"'
omits image=example/pg_ha:2 "$image"
gives 'imagePullSecrets={login}' 'name: "login"'
gives passwordSecret=login 'secretKeyRef: {name: "login", key: password}'
gives keysSecret=certificates 'secretName: "certificates"'
gives router.resources.requests.cpu=2 '"cpu":2'
gives replicas=4 'hosts: "db-0.db,db-1.db,db-2.db,db-3.db"'
gives storage.size=1.5Ti 'storage: 1.5Ti'
gives resources.limits.memory=8Gi '"limits":{"memory":"8Gi"}'
omits oneServerPerNode=false podAntiAffinity
omits router.replicas=0 db-router
omits backups.repository=s3://backups/shop persistentVolumeClaim
gives 'backups.repository=s3://b,backups.options={--keep-full=4}' '"--", --repository, "s3://b", "--keep-full=4"]'
gives 'backups.repository=s3://b,backups.restoreTo=2026-12-27 14:05' 'restore-to: "2026-12-27 14:05"'
gives backups.repository=s3://b,backups.restoreTo=null 'restore-to: ""' # as with --reuse-values from 1.4
# shellcheck disable=SC2016
gives 'router.options={--zone=$(A) "b"}' '"--zone=$$(A) \"b\""'
release=no gives replicas=3 'serviceName: "no"'
good "the values reach the objects"

refuses replica=5 "'replica' not allowed"
refuses storage.class=fast "'class' not allowed"
refuses resources.cpu=2 "'cpu' not allowed"
refuses replicas=three "'/replicas': got string, want integer"
refuses replicas=2 'needs at least 3 servers'
refuses image= "'/image'"
refuses passwordSecret=My_Secret "'/passwordSecret'"
for size in 10 10GB 10m 0Gi; do refuses "storage.size=$size" 'a size with a unit'; done
refuses router.replicas=-1 "'/router/replicas'"
refuses router.poolMode=statement "must be one of 'session', 'transaction'"
refuses router.options=--threads=2 "'/router/options': got string, want array"
refuses backups.restoreTo=latest 'backups.repository is empty'
refuses backups.claim=backups 'backups.repository is empty'
refuses backups.repository=/mnt/backups 'backups.claim must name a claim'
refuses backups.repository=s3://backups,backups.claim=backups 'backups.claim must be empty'
for place in backups /var/lib/postgresql/data ssh://backup1/backups; do
    refuses "backups.repository=$place" 'a directory below /mnt, or a bucket'
done
for name in 1db my.db "$(printf 'a%.0s' {1..41})"; do release=$name refuses replicas=3 "the release's name"; done
good "bad values are refused"
