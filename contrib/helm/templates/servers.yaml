{{- /* SPDX-License-Identifier: PostgreSQL */ -}}
{{- if include "pg-ha.enabled" . -}}
{{- $name := include "pg-ha.name" . | quote -}}
{{- $metadata := include "pg-ha.metadata" (list . "" "server") | nindent 2 -}}
{{- $backups := .Values.backups -}}
# In the pod template, a change of this data would restart all servers.
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata }}
data:
  hosts: {{ include "pg-ha.hosts" (list . .Values.replicas) | quote }}
  {{- if $backups.repository }}
  restore-to: {{ $backups.restoreTo | default "" | quote }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- $metadata }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # servers find each other before any is ready
  selector: {app: {{ $name }}}
  ports: [{name: postgres, port: 5432}, {name: pg-ha, port: 7432}, {name: http, port: 8008}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- $metadata }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- $metadata }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # the cluster is created only when all servers are running
  selector: {matchLabels: {app: {{ $name }}}}
  template: {{- include "pg-ha.template" (list . (include "pg-ha.name" .) .Values "server") | nindent 4 }}
  volumeClaimTemplates: {{- include "pg-ha.claim" (list . .Values.storage.size) | nindent 4 }}
{{- end }}

{{- define "pg-ha.serverPod" -}}
{{- $name := include "pg-ha.name" . | quote -}}
{{- $backups := .Values.backups -}}
{{ include "pg-ha.pod" . }}
shareProcessNamespace: true  # or PostgreSQL inherits whatever a health check leaves behind
terminationGracePeriodSeconds: 120
{{ include "pg-ha.placement" . }}
containers:
  - name: postgres
    {{- include "pg-ha.image" . | nindent 4 }}
    # Without requests, a pod gets the least CPU time and is evicted first. A CPU limit would delay heartbeats.
    resources: {{ toJson .Values.resources }}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    args: [-c, pg_ha.http_port=8008, -c, pg_ha.router_key_file=/etc/pg_ha/router.key,
           -c, ssl=on, -c, ssl_cert_file=/etc/pg_ha/tls.crt, -c, ssl_key_file=/etc/pg_ha/tls.key
           {{- with $backups.repository }},
           "--", --repository, {{ include "pg-ha.argument" . }}
           {{- if $backups.secret }}, --secrets=/etc/pg_ha_backup/backup.secrets{{ end }}
           {{- range $backups.options }}, {{ include "pg-ha.argument" . }}{{ end }}
           {{- end }}]
    env:
      {{- include "pg-ha.memberEnvironment" . | nindent 6 }}
      {{- if $backups.repository }}
      - {name: PG_HA_RESTORE_TO_FILE, value: /etc/pg_ha_cluster/restore-to}
      {{- end }}
      {{- with (.Values.follow).source }}
      - {name: PG_HA_FOLLOW, value: {{ replace "$" "$$" . | quote }}}
      - name: PG_HA_FOLLOW_PASSWORD
        valueFrom:
          secretKeyRef: {name: {{ quote $.Values.follow.secret }}, key: password}
      {{- end }}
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
    {{- if $backups.repository }}
    # The first pod is not ready until changed backup options have been applied. The probe never gives up,
    # because a restore or a clone can take days.
    startupProbe:
      exec: {command: [pg_ha_health]}
      periodSeconds: 5
      timeoutSeconds: 10
      failureThreshold: 100000000
    {{- end }}
    volumeMounts:
      - {name: data, mountPath: /var/lib/postgresql/data}
      - {name: shm, mountPath: /dev/shm}
      - {name: keys, mountPath: /etc/pg_ha, readOnly: true}
  {{- if $backups.repository }}
      - {name: cluster, mountPath: /etc/pg_ha_cluster, readOnly: true}
      {{- if $backups.claim }}
      - {name: backups, mountPath: {{ quote $backups.repository }}}
      {{- end }}
      {{- if $backups.secret }}
      - {name: backup-secrets, mountPath: /etc/pg_ha_backup, readOnly: true}
      {{- end }}
  {{- end }}
volumes:
  {{- include "pg-ha.keys" . | nindent 2 }}
  - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}  # for parallel queries; 64 MB is the default
  {{- if $backups.repository }}
  - {name: cluster, configMap: {name: {{ $name }}}}
  {{- end }}
  {{- with $backups.claim }}
  - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
  {{- end }}
  {{- with $backups.secret }}
  - {name: backup-secrets, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
  {{- end }}
{{- end }}
