{{- define "peerd.name" -}}
peerd{{ with .Values.revision }}-{{ . }}{{ end }}
{{- end }}

{{- define "peerd.mirrorSecret" -}}
peerd-mirrors{{ with .Values.revision }}-{{ . }}{{ end }}
{{- end }}

{{- define "peerd.successionSecret" -}}
peerd-succession{{ with .Values.revision }}-{{ . }}{{ end }}
{{- end }}

{{- define "peerd.standalone" -}}
{{- if eq .Values.mode "standalone" }}true{{ end }}
{{- end }}

{{/* The labels that select peerd's Pods. */}}
{{- define "peerd.selector" -}}
app.kubernetes.io/name: peerd
app.kubernetes.io/instance: {{ include "peerd.name" . }}
{{- end }}

{{- define "peerd.ownLabels" -}}
{{ include "peerd.selector" . }}
app.kubernetes.io/part-of: peerd
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- /* Flux appends +DIGEST to the version. A label has no plus, and at most 63 characters. */}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end }}

{{/* Takes the context and an object's further labels. These win over ours, and ours over commonLabels. */}}
{{- define "peerd.labelsWith" -}}
{{- $own := include "peerd.ownLabels" (first .) | fromYaml }}
{{- mergeOverwrite (dict) ((first .).Values.commonLabels | default dict) $own (last . | default dict) | toYaml }}
{{- end }}

{{- define "peerd.labels" -}}
{{ include "peerd.labelsWith" (list . dict) }}
{{- end }}

{{/* istioctl and Kiali look for these labels. */}}
{{- define "peerd.istiodLabels" -}}
{{- if include "peerd.standalone" . }}
app: istiod
istio.io/rev: {{ .Values.revision | default "default" | quote }}
{{- end }}
{{- end }}

{{- define "peerd.image" -}}
{{- $image := .Values.image }}
{{- $tag := $image.tag | default (ternary .Chart.AppVersion "" (empty $image.digest)) }}
{{- $image.repository }}{{ with $tag }}:{{ . }}{{ end }}{{ with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The value of a setting, as peerd reads it. */}}
{{- define "peerd.setting" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "bool" . }}{{ ternary "on" "off" . }}{{ else }}{{ . }}{{ end }}
{{- end }}

{{/* A file with a role. Helm reads a missing file as empty, and peerd would have no rights. */}}
{{- define "peerd.role" -}}
{{ (first .).Files.Get (last .) | required (printf "%s is missing from this copy of the chart" (last .)) }}
{{- end }}

{{- define "peerd.podSecurity" -}}
{{- $fields := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* With --reuse-values, an upgrade from an older chart has no value fixedUser. */}}
{{- if ne (toString .Values.fixedUser) "false" }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}{{ $_ := set $fields . 65532 }}{{ end }}
{{- end }}
{{- range $name, $value := .Values.podSecurityContext }}{{ $_ := set $fields $name $value }}{{ end }}
{{- toYaml $fields }}
{{- end }}

{{- define "peerd.containerSecurity" -}}
{{- $fields := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- range $name, $value := .Values.securityContext }}{{ $_ := set $fields $name $value }}{{ end }}
{{- toYaml $fields }}
{{- end }}

{{- define "peerd.resources" -}}
{{- $sizes := dict
  "small" (dict "cpu" "250m" "memory" "192Mi" "limit" "768Mi")
  "medium" (dict "cpu" "250m" "memory" "512Mi" "limit" "1536Mi")
  "large" (dict "cpu" "1" "memory" "1536Mi" "limit" "3Gi")
  "xlarge" (dict "cpu" "1" "memory" "1536Mi" "limit" "3Gi") }}
{{- if .Values.resources }}
{{- toYaml .Values.resources -}}
{{- else }}
{{- $size := get $sizes .Values.size -}}
requests:
  cpu: {{ $size.cpu | quote }}
  memory: {{ $size.memory }}
limits:
  memory: {{ $size.limit }}
{{- end }}
{{- end }}

{{/* Metadata of the objects that exist only during `helm uninstall`. */}}
{{- define "peerd.hook" -}}
helm.sh/hook: pre-delete
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
