{{- define "peering.labels" -}}
app.kubernetes.io/name: peering
app.kubernetes.io/part-of: peerd
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- /* Flux appends +DIGEST to the version. A label has no plus, and at most 63 characters. */}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- with omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/part-of" "app.kubernetes.io/managed-by" "helm.sh/chart" }}
{{ toYaml . }}
{{- end }}
{{- end }}
