{{- /*
SPDX-License-Identifier: PostgreSQL

Two Jobs run contrib/container/apply. The first is no hook of Helm, because "--wait" runs hooks only after the
application is ready, which needs its database. The second restarts the servers after their pods have been replaced,
and makes a bad value fail the release. A release without these values gets neither, so it upgrades as before.
*/ -}}
{{- $is_declared := false -}}
{{- range list "settings" "hba" "roles" "databases" -}}
  {{- if not (kindIs "invalid" (index $.Values .)) }}{{ $is_declared = true }}{{ end -}}
{{- end -}}
{{- if and (include "pg-ha.enabled" .) $is_declared (not (.Values.follow).source) -}}
{{- $name := include "pg-ha.name" . -}}
{{- $metadata := include "pg-ha.metadata" (list . "-apply" "apply") | nindent 2 -}}
{{- $secrets := include "pg-ha.connectionSecrets" . | fromJsonArray -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- $metadata }}
data: {revision: {{ quote .Release.Revision }}}
{{- range $secrets }}
---
# The Jobs fill it, because a template cannot read the password without "lookup".
apiVersion: v1
kind: Secret
metadata: {{- include "pg-ha.changed" (list $metadata (dict "name" .)) | nindent 2 }}
{{- end }}
{{- if $secrets }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata }}
rules: [{apiGroups: [""], resources: [secrets], resourceNames: {{ toJson $secrets }}, verbs: [patch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-apply}
subjects: [{kind: ServiceAccount, name: {{ $name }}-apply, namespace: {{ quote .Release.Namespace }}}]
{{- end }}
{{- range $is_early := list true false }}
{{- $context := dict "IsEarly" $is_early "Values" $.Values "Release" $.Release "Chart" $.Chart }}
---
apiVersion: batch/v1
kind: Job
{{- $suffix := $is_early | ternary (printf "-apply-%d" $.Release.Revision) "-apply" }}
metadata: {{- include "pg-ha.metadata" (list $ $suffix "apply") | nindent 2 }}
  annotations:
    argocd.argoproj.io/hook: {{ $is_early | ternary "Sync" "PostSync" }}
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
    {{- if not $is_early }}
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- end }}
spec:
  # A failed first Job would end "--wait" before the second has shown the cause.
  backoffLimit: {{ $is_early | ternary 8 0 }}
  ttlSecondsAfterFinished: 86400
  template: {{- include "pg-ha.template" (list $context (print $name "-apply") ($.Values.apply | default dict) "apply")
      | nindent 4 }}
{{- end }}
{{- end }}

{{- define "pg-ha.connectionSecrets" -}}
{{- $name := include "pg-ha.name" . -}}
{{- $taken := list (.Values.passwordSecret | default $name) (.Values.keysSecret | default (print $name "-keys")) -}}
{{- range .Values.roles }}{{ $taken = append $taken .passwordSecret }}{{ end -}}
{{- $secrets := list -}}
{{- range .Values.roles -}}
  {{- with .connectionSecret -}}
    {{- if has . (concat $taken $secrets) -}}
      {{- fail (printf "the chart creates the connectionSecret %s, so no other value may name it" .) -}}
    {{- else if not $.Values.router.replicas -}}
      {{- fail "a connectionSecret leads to the routers, so router.replicas must not be 0" -}}
    {{- end -}}
    {{- $secrets = append $secrets . -}}
  {{- end -}}
{{- end -}}
{{- toJson $secrets -}}
{{- end -}}

{{- /* The input of the Jobs, as JSON. */ -}}
{{- define "pg-ha.declared" -}}
{{- $roles := list -}}
{{- range $role := .Values.roles -}}
  {{- $database := .database -}}
  {{- range $.Values.databases -}}
    {{- if and (not $database) (eq .owner $role.name) }}{{ $database = .name }}{{ end -}}
  {{- end -}}
  {{- if and .connectionSecret (not $database) -}}
    {{- fail (printf "the role %q owns none of \"databases\", so its connectionSecret needs \"database\"" .name) -}}
  {{- end -}}
  {{- $roles = append $roles (dict "name" .name "connectionSecret" .connectionSecret "database" $database) -}}
{{- end -}}
{{- $spec := include "pg-ha.routerService" (list "router" "write") -}}
{{- $ports := (include "pg-ha.changed" (list $spec (.Values.router.writeService).spec) | fromYaml).ports -}}
{{- $domain := .Values.serviceDomain | default "svc" -}}
{{- $host := printf "%s-write.%s.%s" (include "pg-ha.name" .) .Release.Namespace $domain -}}
{{- dict "settings" (.Values.settings | default dict) "hba" (.Values.hba | default list) "roles" $roles
    "databases" (.Values.databases | default list) "namespace" .Release.Namespace
    "restartOptions" ((.Values.apply).restartOptions | default list)
    "service" (dict "host" $host "port" (first $ports).port) | toJson -}}
{{- end -}}

{{- define "pg-ha.applyPod" -}}
{{- $pod := include "pg-ha.pod" . | fromYaml -}}
{{- if include "pg-ha.connectionSecrets" . | fromJsonArray -}}
  {{- $_ := set $pod "automountServiceAccountToken" true -}}
  {{- $_ = set $pod "serviceAccountName" (print (include "pg-ha.name" .) "-apply") -}}
{{- end -}}
{{ toYaml $pod }}
restartPolicy: {{ .IsEarly | ternary "OnFailure" "Never" }}
containers:
  - name: apply
    {{- include "pg-ha.image" . | nindent 4 }}
    resources: {requests: {cpu: 100m, memory: 64Mi}}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    command: [pg_ha_apply]
    terminationMessagePolicy: FallbackToLogsOnError
    env:
      {{- include "pg-ha.memberEnvironment" . | nindent 6 }}
      - {name: PG_HA_DECLARED, value: {{ include "pg-ha.argument" (include "pg-ha.declared" .) }}}
      {{- range $number, $role := .Values.roles }}
      - name: PG_HA_PASSWORD_{{ $number }}
        valueFrom:
          secretKeyRef: {name: {{ quote .passwordSecret }}, key: {{ .passwordKey | default "password" | quote }}}
      {{- end }}
{{- if .IsEarly }}
    args: [--early, {{ quote .Release.Revision }}, /etc/pg_ha_release/revision]
    volumeMounts: [{name: release, mountPath: /etc/pg_ha_release, readOnly: true}]
volumes: [{name: release, configMap: {name: {{ include "pg-ha.name" . }}-apply}}]
{{- end }}
{{- end }}
