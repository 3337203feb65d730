{{- if .Values.prometheusRule.create }}
{{- $docs := .Values.prometheusRule.docsUrl | trimSuffix "/" }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labelsWith" (list . .Values.prometheusRule.labels) | nindent 4 }}
spec:
  {{- $runbook := printf "runbook_url: %s" ($docs | empty | ternary "" (printf "%s/" $docs)) }}
  {{- .Files.Get "files/alerts.yaml" | replace "runbook_url: " $runbook | nindent 2 }}
{{- end }}
