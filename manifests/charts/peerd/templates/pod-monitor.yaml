{{- if .Values.podMonitor.create }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labelsWith" (list . .Values.podMonitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "peerd.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http-monitoring
      path: /metrics
      interval: {{ .Values.podMonitor.interval }}
{{- end }}
