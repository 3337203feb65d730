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

{{- define "peerd.servesZtunnels" -}}
{{- if not (has .Values.mode (list "addon" "beside")) }}true{{ end }}
{{- end }}

{{/* The labels that select peerd's Pods. */}}
{{- define "peerd.selector" -}}
app.kubernetes.io/name: peerd
app.kubernetes.io/instance: {{ include "peerd.name" . }}
{{- end }}

{{- define "peerd.labels" -}}
{{ include "peerd.selector" . }}
app.kubernetes.io/part-of: peerd
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- /* Flux appends +DIGEST to the version. A label has no plus, and at most 63 characters. */}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end }}

{{- define "peerd.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* A file with a role. Helm reads a missing file as empty, and peerd would have no rights. */}}
{{- define "peerd.role" -}}
{{ (first .).Files.Get (last .) | required (printf "%s is missing from this copy of the chart" (last .)) }}
{{- end }}

{{- define "peerd.podSecurity" -}}
runAsNonRoot: true
{{- /* With --reuse-values, an upgrade from an older chart has no value fixedUser. */}}
{{- if ne (toString .Values.fixedUser) "false" }}
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "peerd.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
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
