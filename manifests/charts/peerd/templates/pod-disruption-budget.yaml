{{- if and .Values.podDisruptionBudget.create (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  # A replica that is not ready must not keep its node from being drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "peerd.selector" . | nindent 6 }}
{{- end }}
