{{- /* SPDX-License-Identifier: PostgreSQL */ -}}
{{- if and (include "pg-ha.enabled" .) .Values.router.replicas -}}
{{- $name := print (include "pg-ha.name" .) "-router" -}}
{{- range list "write" "read" }}
{{- $changes := get $.Values.router (print . "Service") | default dict }}
{{- $metadata := include "pg-ha.metadata" (list $ (print "-" .) "router") }}
---
# The Service leads to every router, whichever server is the primary.
apiVersion: v1
kind: Service
metadata: {{- include "pg-ha.changed" (list $metadata $changes.metadata) | nindent 2 }}
spec: {{- include "pg-ha.changed" (list (include "pg-ha.routerService" (list $name .)) $changes.spec) | nindent 2 }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "pg-ha.metadata" (list . "-router" "router") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
# Routers have their own pods, so that sessions survive the restart of a server's pod.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "pg-ha.metadata" (list . "-router" "router") | nindent 2 }}
spec:
  replicas: {{ .Values.router.replicas }}
  selector: {matchLabels: {app: {{ $name }}}}
  template: {{- include "pg-ha.template" (list . $name .Values.router "router") | nindent 4 }}
{{- end }}

{{- define "pg-ha.routerService" -}}
selector: {app: {{ first . }}}
ports: [{name: postgres, port: 5432, targetPort: {{ last . }}}]
{{- if eq (last .) "write" }}
# A router ends the other sessions of a client that has lost a lock, but knows only its own.
sessionAffinity: ClientIP
sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
{{- end }}
{{- end }}

{{- define "pg-ha.routerPod" -}}
{{- $name := print (include "pg-ha.name" .) "-router" -}}
{{ include "pg-ha.pod" . }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {app: {{ $name }}}}
# A second spread constraint would switch both off on nodes without a zone.
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector: {matchLabels: {app: {{ $name }}}}
containers:
  - name: router
    {{- include "pg-ha.image" . | nindent 4 }}
    resources: {{ toJson .Values.router.resources }}
    securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [pg_ha_router]
    # A router learns further servers from the first three, so scaling does not restart it.
    args: [--hosts, {{ include "pg-ha.hosts" (list . (min 3 .Values.replicas)) | quote }}, --listen, "*",
           --port, "6432", --read-port, "6433", --metrics-port, "6434", --key-file, /etc/pg_ha/router.key,
           --ssl-cert-file, /etc/pg_ha/tls.crt, --ssl-key-file, /etc/pg_ha/tls.key,
           --pool-mode, {{ .Values.router.poolMode }}
           {{- range .Values.router.options }}, {{ include "pg-ha.argument" . }}{{ end }}]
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
  {{- include "pg-ha.keys" . | nindent 2 }}
{{- end }}
