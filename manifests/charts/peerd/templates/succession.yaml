# peerd fills this Secret. With it, peerd proves to peers that a renewed CA is still this cluster's.
apiVersion: v1
kind: Secret
type: Opaque
metadata:
  name: {{ include "peerd.successionSecret" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
