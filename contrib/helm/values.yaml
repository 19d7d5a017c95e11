# SPDX-License-Identifier: PostgreSQL
#
# See docs/kubernetes.md.

# With false, the chart creates nothing. A parent chart can use it as the dependency's condition.
enabled: true

# All objects begin with one name: the release's, or RELEASE-nameOverride, or fullnameOverride. A subchart needs one of
# these values. Never change the name of an installed cluster, because its servers would get new, empty volumes.
nameOverride: ""
fullnameOverride: ""
# A server's host name is db-0.db.NAMESPACE.svc, whatever the cluster's domain is. "svc.cluster.local" spares the
# resolver its search. Empty gives db-0.db, which is looked up as a public name while the pod is missing.
serviceDomain: svc

# The image of contrib/container/Dockerfile, for all pods. Its major version of PostgreSQL must never change.
image: pg_ha:2.0-pg17
imagePullPolicy: IfNotPresent
# The names of the Secrets for a private registry.
imagePullSecrets: []

# The number of servers, at least 3, or 2 with a witness.
# Reduce it by one at a time, and run "pg_hactl remove" after each step.
replicas: 3
# A node with two servers can take the majority with it. Set this to false only for a trial on fewer nodes.
oneServerPerNode: true

# The existing Secret whose key "password" has the superuser's password. The default is the name above.
passwordSecret: ""
# The existing Secret with tls.crt, tls.key and router.key. The default is the name above with "-keys".
keysSecret: ""
# An existing Secret of type kubernetes.io/tls, such as cert-manager's. keysSecret then needs only router.key.
tlsSecret: ""

# Each server's volume. Kubernetes refuses to change these two values after the installation.
storage:
  # The default is for a trial. Allow twice the data, and 21 GB for WAL.
  size: 10Gi
  # Empty selects the cluster's default class.
  className: ""

# Without requests, a pod gets the least CPU time and is evicted first. A CPU limit would delay heartbeats.
resources:
  requests: {cpu: "1", memory: 2Gi}

# The labels and annotations of the servers' pods.
podMetadata: {}
# Any fields of their spec, such as nodeSelector, tolerations or securityContext. Maps merge with the chart's, and null
# removes a key. Containers, env, ports and volumes merge by name, and volumeMounts by path. Other lists replace the
# chart's, but its containers' args cannot change. For PostgreSQL's settings, use "settings".
podSpec: {}

# If any of the next four values is given, even as {} or [], Jobs apply all four at each installation and upgrade.
# A removed setting or rule is reverted. A removed role, database or extension stays.
#
# settings: {shared_buffers: 512MB, shared_preload_libraries: "pg_ha,pg_stat_statements"}
# # Lines of pg_hba.conf. They come before the line that admits every role with its password.
# hba: [hostnossl all shop all reject]
# roles:
#   - name: shop
#     # An existing Secret, and its key.
#     passwordSecret: shop-password
#     passwordKey: password
#     # Optional: a Secret that the chart creates, with the keys host, port, user, password, database and uri.
#     connectionSecret: shop-database
#     # The database in that Secret. The default is the first one that the role owns.
#     database: shop
# databases:
#   - {name: shop, owner: shop, extensions: [pg_trgm]}

# Those Jobs and their pods.
apply:
  # Options of their "pg_hactl restart --rolling", such as [--accept-unlogged-loss, --accept-slot-loss].
  restartOptions: []
  podMetadata: {}
  podSpec: {}

# A third voter without data, for "replicas: 2".
witness:
  enabled: false
  storageSize: 1Gi
  podMetadata: {}
  podSpec: {}

# For the Prometheus Operator. The metadata takes the labels by which your Prometheus selects its monitors.
serviceMonitor:
  enabled: false
  metadata: {}

router:
  # With 0, there are no routers, and no Services for writes and reads.
  replicas: 2
  # "transaction" turns pooling on.
  poolMode: session
  # Further options of pg_ha_router, such as [--pool-size=40].
  options: []
  resources:
    requests: {cpu: 500m, memory: 256Mi}
  podMetadata: {}
  podSpec: {}
  # Changes of the two Services, such as {metadata: {annotations: {...}}, spec: {type: LoadBalancer}}.
  writeService: {}
  readService: {}

# While all volumes are empty, the servers follow another site instead of creating a cluster. "pg_hactl promote" in one
# of the pods makes them a cluster. The superuser's password in passwordSecret must be that of the source.
follow:
  # The source's servers and a replication role, such as "host=old1,old2,old3 user=replicator". Empty follows none.
  # Other hosts or another password apply when a pod starts.
  source: ""
  # The existing Secret whose key "password" has that role's password.
  secret: ""

# The first server's pod passes these to "pg_hactl backup setup" at each start. If all volumes are empty and the
# repository has data, the servers wait instead of creating an empty cluster.
backups:
  # A directory below /mnt, or a bucket such as s3://backups/shop. Empty sets up no backups.
  repository: ""
  # For a directory: the existing ReadWriteMany claim that each server mounts there.
  claim: ""
  # The existing Secret whose key "backup.secrets" has the file for --secrets, with the keys or the passphrase.
  secret: ""
  # Further options, such as [--s3-region=eu-west-1, --keep-full=4]. If a change makes backups expire, add --yes.
  options: []
  # "latest" or a time such as "2026-12-27 14:05 UTC" restores the cluster, but only while all volumes are empty.
  restoreTo: ""
