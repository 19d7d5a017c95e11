# SPDX-License-Identifier: PostgreSQL
#
# Generated from contrib/helm by scripts/kubernetes-manifest.
#
# Three servers, each with a volume, and two routers. First create the Secrets "db" and "db-keys", as
# docs/kubernetes.md shows. Applications write through the Service db-write, and read through db-read.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "db-router"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: router
    app.kubernetes.io/version: "2.0"
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db-router}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "db"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "2.0"
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: "db"}}
---
# In the pod template, a change of this data would restart all servers.
apiVersion: v1
kind: ConfigMap
metadata:
  name: "db"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "2.0"
data:
  hosts: "db-0.db,db-1.db,db-2.db"
---
apiVersion: v1
kind: Service
metadata:
  name: "db-metrics"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: metrics
    app.kubernetes.io/version: "2.0"
    app: "db"
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8008"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # the metrics say why a pod is not ready
  selector: {app: "db", app.kubernetes.io/component: server}
  ports: [{name: metrics, port: 8008}]
---
apiVersion: v1
kind: Service
metadata:
  name: "db-router-metrics"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: metrics
    app.kubernetes.io/version: "2.0"
    app: "db"
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "6434"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # the metrics say why a pod is not ready
  selector: {app: "db-router", app.kubernetes.io/component: router}
  ports: [{name: metrics, port: 6434}]
---
# The Service leads to every router, whichever server is the primary.
apiVersion: v1
kind: Service
metadata:
  name: "db-write"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: router
    app.kubernetes.io/version: "2.0"
spec:
  selector: {app: db-router}
  ports: [{name: postgres, port: 5432, targetPort: write}]
  # A router ends the other sessions of a client that has lost a lock, but knows only its own.
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
---
# The Service leads to every router, whichever server is the primary.
apiVersion: v1
kind: Service
metadata:
  name: "db-read"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: router
    app.kubernetes.io/version: "2.0"
spec:
  selector: {app: db-router}
  ports: [{name: postgres, port: 5432, targetPort: read}]
---
apiVersion: v1
kind: Service
metadata:
  name: "db"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "2.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # servers find each other before any is ready
  selector: {app: "db"}
  ports: [{name: postgres, port: 5432}, {name: pg-ha, port: 7432}, {name: http, port: 8008}]
---
# Routers have their own pods, so that sessions survive the restart of a server's pod.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "db-router"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: router
    app.kubernetes.io/version: "2.0"
spec:
  replicas: 2
  selector: {matchLabels: {app: db-router}}
  template:
    metadata:
      labels:
        app: "db-router"
        app.kubernetes.io/name: "pg-ha"
        app.kubernetes.io/instance: "db"
        app.kubernetes.io/component: router
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # a Service could otherwise set variables that pg_ha or pgBackRest reads
      securityContext:
        runAsUser: 999
        runAsGroup: 999
        runAsNonRoot: true
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch  # "Always" visits every file at each start
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: db-router}}
      # A second spread constraint would switch both off on nodes without a zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app: db-router}}
      containers:
        - name: router
          image: "pg_ha:2.0-pg17"
          imagePullPolicy: IfNotPresent
          resources: {"requests":{"cpu":"500m","memory":"256Mi"}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: [pg_ha_router]
          # A router learns further servers from the first three, so scaling does not restart it.
          args: [--hosts, "db-0.db,db-1.db,db-2.db", --listen, "*",
                 --port, "6432", --read-port, "6433", --metrics-port, "6434", --key-file, /etc/pg_ha/router.key,
                 --ssl-cert-file, /etc/pg_ha/tls.crt, --ssl-key-file, /etc/pg_ha/tls.key,
                 --pool-mode, session]
          ports:
            - {name: write, containerPort: 6432}
            - {name: read, containerPort: 6433}
            - {name: metrics, containerPort: 6434}
          # A router is ready if it reaches a member. Without a primary, /health would fail on all routers, although
          # they still serve reads and let writes wait.
          readinessProbe:
            exec: {command: [pg_isready, -h, 127.0.0.1, -p, "6433"]}
            periodSeconds: 5
            timeoutSeconds: 5
          # A Service sends new connections to a deleted pod until kube-proxy has updated its rules. Then SIGTERM lets
          # open transactions finish, whereas the image's stop signal would end them. The hook ends with the router.
          lifecycle: {preStop: {exec: {command: [sh, -c, "sleep 5 && kill -TERM 1 && sleep infinity"]}}}
          volumeMounts: [{name: keys, mountPath: /etc/pg_ha, readOnly: true}]
      volumes:
        - name: keys
          secret: {secretName: "db-keys", defaultMode: 0440}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "db"
  labels:
    app.kubernetes.io/name: "pg-ha"
    app.kubernetes.io/instance: "db"
    app.kubernetes.io/component: server
    app.kubernetes.io/version: "2.0"
spec:
  serviceName: "db"
  replicas: 3
  podManagementPolicy: Parallel  # the cluster is created only when all servers are running
  selector: {matchLabels: {app: "db"}}
  template:
    metadata:
      labels:
        app: "db"
        app.kubernetes.io/name: "pg-ha"
        app.kubernetes.io/instance: "db"
        app.kubernetes.io/component: server
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # a Service could otherwise set variables that pg_ha or pgBackRest reads
      securityContext:
        runAsUser: 999
        runAsGroup: 999
        runAsNonRoot: true
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch  # "Always" visits every file at each start
        seccompProfile: {type: RuntimeDefault}
      shareProcessNamespace: true  # or PostgreSQL inherits whatever a health check leaves behind
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: "db"}}
      affinity:
        podAntiAffinity:
          # A node with two voters would take the majority with it. To try this on a single node, remove "affinity".
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: "db"}}}
      containers:
        - name: postgres
          image: "pg_ha:2.0-pg17"
          imagePullPolicy: IfNotPresent
          # Without requests, a pod gets the least CPU time and is evicted first. A CPU limit would delay heartbeats.
          resources: {"requests":{"cpu":"1","memory":"2Gi"}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: [-c, pg_ha.http_port=8008, -c, pg_ha.router_key_file=/etc/pg_ha/router.key,
                 -c, ssl=on, -c, ssl_cert_file=/etc/pg_ha/tls.crt, -c, ssl_key_file=/etc/pg_ha/tls.key]
          env:
            - {name: PG_HA_HOSTS, valueFrom: {configMapKeyRef: {name: "db", key: hosts}}}
            - name: PG_HA_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: "db", key: password}}
          ports:
            - {name: postgres, containerPort: 5432}
            - {name: pg-ha, containerPort: 7432}
            - {name: http, containerPort: 8008}
          # No liveness probe is needed, because a server that dies ends its container.
          readinessProbe:
            # The disruption budget must allow no eviction if scaling down has left voters without a pod.
            httpGet: {path: "/readiness?spare_vote_above=3&tag_delayed=true", port: http}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 1  # readiness leads no client here, so a false alarm only delays an eviction or update
            # Members and routers find a new pod only when its old address has expired from the DNS caches, commonly
            # after 30 s. Until then, no update or drain may stop the next server.
            initialDelaySeconds: 40
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: shm, mountPath: /dev/shm}
            - {name: keys, mountPath: /etc/pg_ha, readOnly: true}
      volumes:
        - name: keys
          secret: {secretName: "db-keys", defaultMode: 0440}
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}  # for parallel queries; 64 MB is the default
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
