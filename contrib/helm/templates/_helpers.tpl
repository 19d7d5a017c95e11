{{- /*
SPDX-License-Identifier: PostgreSQL

"helm upgrade --reuse-values" ignores new defaults, so each value that the chart of 1.4 lacks may be missing.
*/ -}}

{{- define "pg-ha.enabled" -}}
{{- if ne (toString .Values.enabled) "false" }}true{{ end -}}
{{- end -}}

{{- /* Selectors and claims contain this name, so its default must never change. */ -}}
{{- define "pg-ha.name" -}}
{{- .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") -}}
{{- end -}}

{{- /* What follows a pod's name in its host name. */ -}}
{{- define "pg-ha.domain" -}}
{{- include "pg-ha.name" . }}{{ with .Values.serviceDomain }}.{{ $.Release.Namespace }}.{{ . }}{{ end -}}
{{- end -}}

{{- /* The host names of the first COUNT servers, for a list of the context and COUNT. */ -}}
{{- define "pg-ha.hosts" -}}
{{- range $number := until (int (last .)) -}}
{{- if $number }},{{ end }}{{ include "pg-ha.name" (first $) }}-{{ $number }}.{{ include "pg-ha.domain" (first $) -}}
{{- end -}}
{{- end -}}

{{- /* For a list of the context and the component. They have no version, whose change would restart the pods. */ -}}
{{- define "pg-ha.podLabels" -}}
{{- $top := first . -}}
app.kubernetes.io/name: {{ $top.Values.nameOverride | default "pg-ha" | quote }}
app.kubernetes.io/instance: {{ quote $top.Release.Name }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- /* An object's metadata, for a list of the context, the suffix of its name, and the component. */ -}}
{{- define "pg-ha.metadata" -}}
{{- $top := first . -}}
name: {{ print (include "pg-ha.name" $top) (index . 1) | quote }}
labels:
  {{- include "pg-ha.podLabels" . | nindent 2 }}
  app.kubernetes.io/version: {{ quote $top.Chart.AppVersion }}
  app.kubernetes.io/managed-by: {{ $top.Release.Service }}
  helm.sh/chart: pg-ha-{{ $top.Chart.Version | replace "+" "_" }}
{{- end -}}

{{- /*
Changes the first map of a list by the second. Maps merge, null removes a key, and the lists below merge by the names of
their items. Mounts merge by their paths, because a volume can have several. Any other value replaces the chart's.
*/ -}}
{{- define "pg-ha.merge" -}}
{{- $into := first . -}}
{{- range $key, $value := last . -}}
  {{- $present := get $into $key -}}
  {{- if and $present (eq $key "args") -}}
    {{- fail (printf "podSpec cannot replace the args of the container %s, which set up TLS and any backups. %s"
        $into.name "Use settings, backups.options or router.options.") -}}
  {{- else if kindIs "invalid" $value -}}
    {{- $_ := unset $into $key -}}
  {{- else if and (kindIs "map" $value) (kindIs "map" $present) -}}
    {{- include "pg-ha.merge" (list $present $value) -}}
  {{- else if and $present (has $key (list "containers" "env" "ports" "volumes" "volumeMounts")) -}}
    {{- $field := eq $key "volumeMounts" | ternary "mountPath" "name" -}}
    {{- $named := dict -}}
    {{- range $present }}{{ $_ := set $named (get . $field) . }}{{ end -}}
    {{- range $item := $value -}}
      {{- with get $named (required (printf "each item of %s needs a %s" $key $field) (get $item $field)) -}}
        {{- /* A variable has only one source. */ -}}
        {{- if eq $key "env" }}{{ $_ := unset (unset . "value") "valueFrom" }}{{ end -}}
        {{- include "pg-ha.merge" (list . $item) -}}
      {{- else -}}
        {{- $_ := set $into $key (append (get $into $key) $item) -}}
      {{- end -}}
    {{- end -}}
  {{- else -}}
    {{- $_ := set $into $key $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* For a list of the chart's YAML text and the user's changes. */ -}}
{{- define "pg-ha.changed" -}}
{{- if last . -}}
  {{- $own := fromYaml (first .) -}}
  {{- include "pg-ha.merge" (list $own (last .)) -}}
  {{- toYaml $own -}}
{{- else -}}
  {{- first . -}}
{{- end -}}
{{- end -}}

{{- /* A pod template, for a list of the context, the label "app", the component's values, and the component. */ -}}
{{- define "pg-ha.template" -}}
{{- $values := index . 2 -}}
{{- $labels := printf "labels:\n  app: %q%s" (index . 1) (include "pg-ha.podLabels" . | nindent 2) -}}
{{- $spec := include (printf "pg-ha.%sPod" (last .)) (first .) -}}
metadata: {{- include "pg-ha.changed" (list $labels $values.podMetadata) | nindent 2 }}
spec: {{- include "pg-ha.changed" (list $spec $values.podSpec) | nindent 2 }}
{{- end -}}

{{- /* A container's argument. Kubernetes would expand "$(NAME)" in it, and reduce "$$" to "$". */ -}}
{{- define "pg-ha.argument" -}}
{{- toJson . | replace "$" "$$" -}}
{{- end -}}

{{- /* The fields that all pods have in common. */ -}}
{{- define "pg-ha.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false  # a Service could otherwise set variables that pg_ha or pgBackRest reads
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
{{- range . }}
  - name: {{ quote . }}
{{- end }}
{{- end }}
securityContext:
  runAsUser: 999
  runAsGroup: 999
  runAsNonRoot: true
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch  # "Always" visits every file at each start
  seccompProfile: {type: RuntimeDefault}
{{- end -}}

{{- /* Where servers and the witness run. */ -}}
{{- define "pg-ha.placement" -}}
{{- $name := include "pg-ha.name" . | quote -}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {matchLabels: {app: {{ $name }}}}
{{- if .Values.oneServerPerNode }}
affinity:
  podAntiAffinity:
    # A node with two voters would take the majority with it. To try this on a single node, remove "affinity".
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: {{ $name }}}}}
{{- end }}
{{- end -}}

{{- define "pg-ha.memberEnvironment" -}}
{{- $name := include "pg-ha.name" . -}}
- {name: PG_HA_HOSTS, valueFrom: {configMapKeyRef: {name: {{ quote $name }}, key: hosts}}}
- name: PG_HA_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
- name: POSTGRES_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ .Values.passwordSecret | default $name | quote }}, key: password}}
{{- end -}}

{{- /* For a list of the context and the size. Kubernetes refuses any change of a claim template, even a label. */ -}}
{{- define "pg-ha.claim" -}}
- metadata: {name: data}
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: {{ last . }}}}
    {{- with (first .).Values.storage.className }}
    storageClassName: {{ quote . }}
    {{- end }}
{{- end -}}

{{- define "pg-ha.image" -}}
image: {{ quote .Values.image }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- end -}}

{{- define "pg-ha.keys" -}}
{{- $secret := .Values.keysSecret | default (print (include "pg-ha.name" .) "-keys") | quote -}}
- name: keys
{{- with .Values.tlsSecret }}
  projected:
    defaultMode: 0440
    sources:
      - secret: {name: {{ quote . }}}
      - secret: {name: {{ $secret }}, items: [{key: router.key, path: router.key}]}
{{- else }}
  secret: {secretName: {{ $secret }}, defaultMode: 0440}
{{- end }}
{{- end -}}
