apiVersion: v1
kind: ServiceAccount
metadata:
  # Peers know this cluster's control plane by this account: it is the same in both modes and all revisions.
  name: peerd
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
