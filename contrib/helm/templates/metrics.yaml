{{- /* SPDX-License-Identifier: PostgreSQL */ -}}
{{- if include "pg-ha.enabled" . -}}
{{- $name := include "pg-ha.name" . -}}
{{- $targets := list (dict "suffix" "" "component" "server" "port" 8008) -}}
{{- if .Values.router.replicas -}}
  {{- $targets = append $targets (dict "suffix" "-router" "component" "router" "port" 6434) -}}
{{- end -}}
{{- range $targets }}
---
apiVersion: v1
kind: Service
metadata: {{- include "pg-ha.metadata" (list $ (print .suffix "-metrics") "metrics") | nindent 2 }}
    app: {{ quote $name }}
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ .port }}"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # the metrics say why a pod is not ready
  selector: {app: {{ print $name .suffix | quote }}, app.kubernetes.io/component: {{ .component }}}
  ports: [{name: metrics, port: {{ .port }}}]
{{- end }}
{{- if (.Values.serviceMonitor).enabled }}
{{- $metadata := include "pg-ha.metadata" (list . "" "metrics") }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "pg-ha.changed" (list $metadata .Values.serviceMonitor.metadata) | nindent 2 }}
spec:
  selector: {matchLabels: {app: {{ quote $name }}, app.kubernetes.io/component: metrics}}
  endpoints: [{port: metrics}]
{{- end }}
{{- end }}
