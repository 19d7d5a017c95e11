{{- /* SPDX-License-Identifier: PostgreSQL */ -}}
{{- if and (include "pg-ha.enabled" .) (.Values.witness).enabled -}}
{{- $name := include "pg-ha.name" . -}}
# The witness has the servers' label "app", so it shares their disruption budget, their placement and their DNS domain.
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pg-ha.metadata" (list . "-witness" "witness") | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: 1
  updateStrategy: {type: OnDelete}  # an upgrade would otherwise stop the witness and a server at once
  selector: {matchLabels: {app: {{ quote $name }}, app.kubernetes.io/component: witness}}
  template: {{- include "pg-ha.template" (list . $name .Values.witness "witness") | nindent 4 }}
  volumeClaimTemplates: {{- include "pg-ha.claim" (list . (.Values.witness.storageSize | default "1Gi")) | nindent 4 }}
{{- end }}

{{- define "pg-ha.witnessPod" -}}
{{ include "pg-ha.pod" . }}
{{ include "pg-ha.placement" . }}
containers:
  - name: witness
    {{- include "pg-ha.image" . | nindent 4 }}
    resources: {requests: {cpu: 100m, memory: 64Mi}}
    securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [pg_ha_run_witness]
    env:
      {{- include "pg-ha.memberEnvironment" . | nindent 6 }}
      - {name: PG_HA_HOST, value: {{ include "pg-ha.name" . }}-witness-0.{{ include "pg-ha.domain" . }}}
    ports: [{name: pg-ha, containerPort: 7432}]
    readinessProbe:
      exec: {command: [pg_ha_run_witness, --ready]}
      periodSeconds: 5
      timeoutSeconds: 10
      initialDelaySeconds: 40  # as for a server
    volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
{{- end }}
