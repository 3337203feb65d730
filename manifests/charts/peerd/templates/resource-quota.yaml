{{- if hasPrefix "system-" .Values.priorityClassName }}
{{- range prepend (ternary .Values.gateways.namespaces list .Values.gateways.create) .Release.Namespace | uniq }}
---
# Some platforms, GKE among them, admit Pods with a system priority only if a quota names it. This quota limits nothing.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "peerd.name" $ }}
  namespace: {{ . }}
  labels:
    {{- include "peerd.labels" $ | nindent 4 }}
spec:
  hard:
    pods: "1000"
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ $.Values.priorityClassName }}]}
{{- end }}
{{- end }}
