# SPDX-License-Identifier: PostgreSQL
#
# The release's name prefixes all objects. With the name "db" and these defaults, the chart gives
# contrib/container/kubernetes.yaml. See "Helm chart" in docs/deployment.md.

# The image of contrib/container/Dockerfile, for servers and routers.
image: pg_ha:1.5
imagePullPolicy: IfNotPresent
# The names of the Secrets for a private registry.
imagePullSecrets: []

# The number of servers, at least 3. Reduce it by one at a time, and run "pg_hactl remove" after each step.
replicas: 3
# A node with two servers can take the majority with it. Set this to false only for a trial on fewer nodes.
oneServerPerNode: true

# The existing Secret whose key "password" has the superuser's password. The default is the release's name.
passwordSecret: ""
# The existing Secret with tls.crt, tls.key and router.key. The default is the release's name with "-keys".
keysSecret: ""

# Each server's volume. Kubernetes refuses to change these two values after the installation.
storage:
  size: 10Gi
  # Empty selects the cluster's default class.
  className: ""

# Without requests, a pod gets the least CPU time and is evicted first. A CPU limit would delay heartbeats.
resources:
  requests: {cpu: "1", memory: 2Gi}

router:
  # With 0, there are no routers, and no Services for writes and reads.
  replicas: 2
  # "transaction" turns pooling on.
  poolMode: session
  # Further options of pg_ha_router, such as [--pool-size=40].
  options: []
  resources:
    requests: {cpu: 500m, memory: 256Mi}

# The first server's pod passes these to "pg_hactl backup setup" at each start. If all volumes are empty and the
# repository has data, the servers wait instead of creating an empty cluster.
backups:
  # A directory below /mnt, or a bucket such as s3://backups/shop. Empty sets up no backups.
  repository: ""
  # For a directory: the existing ReadWriteMany claim that each server mounts there.
  claim: ""
  # The existing Secret whose key "backup.secrets" has the file for --secrets, with the keys or the passphrase.
  secret: ""
  # Further options, such as [--s3-region=eu-west-1, --keep-full=4].
  options: []
  # "latest" or a time such as "2026-12-27 14:05 UTC" restores the cluster, but only while all volumes are empty.
  restoreTo: ""
