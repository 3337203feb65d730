{{- with .Values.proxyConfig }}
{{- if .create }}
apiVersion: networking.istio.io/v1beta1
kind: ProxyConfig
metadata:
  name: {{ .name | quote }}
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels:
    {{- include "peering.labels" $ | nindent 4 }}
spec:
  environmentVariables:
    {{- toYaml .environmentVariables | nindent 4 }}
{{- end }}
{{- end }}
