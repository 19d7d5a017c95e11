{{- /*
SPDX-License-Identifier: PostgreSQL

Refuses the values that values.schema.json cannot judge or explain. It creates no object.
*/ -}}
{{- if include "pg-ha.enabled" . -}}
{{- $name := include "pg-ha.name" . -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$" $name) -}}
  {{- fail (printf "the name %q must begin with a letter, and have at most 40 lowercase letters, digits and hyphens. %s"
      $name "Change the release's name, or set fullnameOverride.") -}}
{{- end -}}

{{- /* No default is safe: the release's name may select the parent's pods, and another one abandons old volumes. */ -}}
{{- if and (contains "/charts/" .Template.BasePath) (not .Values.nameOverride) (not .Values.fullnameOverride) -}}
  {{- fail (printf "as a subchart, pg-ha needs a name of its own. For a new cluster, set nameOverride, such as db. %s"
      (printf "To keep a cluster that the chart of 1.4 has installed, set fullnameOverride to %s." .Release.Name)) -}}
{{- end -}}

{{- /* "helm template" cannot see that nameOverride would replace the servers of 1.4, which have no such label. */ -}}
{{- $former := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- if and .Values.nameOverride (not .Values.fullnameOverride) (contains "PG_HA_HOSTS" (toJson $former))
    (not (dig "metadata" "labels" "app.kubernetes.io/name" "" $former)) -}}
  {{- fail (printf "nameOverride would replace the cluster %s by an empty one. To keep it, set fullnameOverride to %s."
      .Release.Name .Release.Name) -}}
{{- end -}}

{{- range $kind := list "roles" "databases" -}}
  {{- $seen := dict -}}
  {{- range get $.Values $kind | default list -}}
    {{- if hasKey $seen .name }}{{ fail (printf "%s has %q twice" $kind .name) }}{{ end -}}
    {{- if gt (len .name) 63 }}{{ fail (printf "%s has %q, which is longer than 63 bytes" $kind .name) }}{{ end -}}
    {{- if has .name (eq $kind "roles" | ternary (list "postgres" "ha_replicator") (list "postgres" "template0")) -}}
      {{- fail (printf "%s has %q, which the cluster itself needs. Choose another name." $kind .name) -}}
    {{- end -}}
    {{- $_ := set $seen .name true -}}
  {{- end -}}
{{- end -}}

{{- range list .Values .Values.router .Values.witness .Values.apply -}}
  {{- range $label, $_ := ((. | default dict).podMetadata).labels -}}
    {{- if has $label (list "app" "app.kubernetes.io/component") -}}
      {{- fail (printf "podMetadata cannot change the label %s, by which the chart selects its pods" $label) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- $replicas := int .Values.replicas -}}
{{- if lt $replicas (empty (.Values.witness).enabled | ternary 3 2) -}}
  {{- fail (printf "replicas is %d, but automatic failover needs at least 3 servers, or 2 and witness.enabled"
      $replicas) -}}
{{- end -}}
{{- /* "helm template" finds nothing here. The servers' readiness probe then blocks evictions. */ -}}
{{- $present := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
{{- if lt $replicas (sub $present 1) -}}
  {{- fail (printf "replicas would fall from %d to %d, but a stopped server still counts as a voter. %s"
      $present $replicas "Reduce replicas by one at a time, and run \"pg_hactl remove\" after each step.") -}}
{{- end -}}

{{- if not (regexMatch "^[1-9][0-9]*([.][0-9]+)?[MGTP]i?$" (toString .Values.storage.size)) -}}
  {{- fail (printf "storage.size is \"%v\", but must be a size with a unit, such as 10Gi" .Values.storage.size) -}}
{{- end -}}

{{- with .Values.follow -}}
  {{- if ne (empty .source) (empty .secret) -}}
    {{- fail "follow.source and follow.secret need each other" -}}
  {{- else if regexMatch "password *=|://[^/@]*:[^/@]*@" (.source | default "") -}}
    {{- fail "follow.source must not have a password, because everyone who may read the pods would see it" -}}
  {{- else if and .source (or ($.Values.backups).repository $.Values.settings $.Values.hba $.Values.roles $.Values.databases) -}}
    {{- fail "a following site is read-only, so set backups, settings, hba, roles and databases after its promotion, and empty follow" -}}
  {{- else if and .source ($.Values.witness).enabled -}}
    {{- fail "a following site elects no primary, so enable the witness after its promotion, and empty follow" -}}
  {{- end -}}
{{- end -}}

{{- with .Values.backups -}}
  {{- $is_directory := regexMatch "^/mnt/[^:]+$" .repository -}}
  {{- $is_bucket := and (regexMatch "^[a-z0-9]+://." .repository) (not (hasPrefix "ssh:" .repository)) -}}
  {{- if not .repository -}}
    {{- if or .claim .secret .options .restoreTo -}}
      {{- fail "backups.repository is empty, so the other values under backups would have no effect" -}}
    {{- end -}}
  {{- else if not (or $is_directory $is_bucket) -}}
    {{- fail "backups.repository must be a directory below /mnt, or a bucket such as s3://backups/shop" -}}
  {{- else if and $is_directory (not .claim) -}}
    {{- fail "backups.repository is a directory, so backups.claim must name a claim that all servers can mount" -}}
  {{- else if and $is_bucket .claim -}}
    {{- fail "backups.repository is a bucket, so backups.claim must be empty" -}}
  {{- end -}}
{{- end -}}
{{- end -}}
