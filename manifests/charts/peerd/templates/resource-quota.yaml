{{- if hasPrefix "system-" .Values.priorityClassName }}
# Some platforms, GKE among them, admit Pods with a system priority only if a quota names it. This quota limits nothing.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
spec:
  hard:
    pods: "1000"
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ .Values.priorityClassName }}]}
{{- end }}
