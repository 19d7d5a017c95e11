# SPDX-License-Identifier: PostgreSQL
#
# Three servers, each with a volume; no operator.  Before:  kubectl create secret generic db --from-literal=password=...
# Clients:  postgresql://app@db-0.db,db-1.db,db-2.db/app?target_session_attrs=read-write
# That role and that database you make yourself: docs/deployment.md, "Containers".
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # servers find each other before any is ready
  selector: {app: db}
  ports: [{name: postgres, port: 5432}, {name: pg-ha, port: 7432}, {name: http, port: 8008}]
---
# For reads: every server that follows the primary, and the primary.
apiVersion: v1
kind: Service
metadata: {name: db-read}
spec:
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  podManagementPolicy: Parallel  # the first cluster is made when all three are there
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      shareProcessNamespace: true  # or PostgreSQL inherits whatever a health check leaves behind
      terminationGracePeriodSeconds: 120
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}  # "Always" opens private files to the group
      affinity:
        podAntiAffinity:
          # A node with two servers would take the majority with it.  To try this on a single node, remove "affinity".
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
        - name: postgres
          image: pg_ha:1.2
          imagePullPolicy: IfNotPresent  # uses an image that was loaded into kind or minikube
          # Without requests a pod gets the least CPU time and is evicted first.  A CPU limit would delay heartbeats.
          resources: {requests: {cpu: "1", memory: 2Gi}}
          args: [-c, pg_ha.http_port=8008]
          env:
            - {name: PG_HA_HOSTS, value: "db-0.db,db-1.db,db-2.db"}
            - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
          ports: [{name: postgres, containerPort: 5432}, {name: pg-ha, containerPort: 7432}, {name: http, containerPort: 8008}]
          # No liveness probe is needed: a server that dies ends its container.  Whoever must have one asks /liveness.
          readinessProbe: {httpGet: {path: /readiness, port: http}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}, {name: shm, mountPath: /dev/shm}]
      volumes:
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}  # for parallel queries; 64 MB is the default
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
