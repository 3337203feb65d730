apiVersion: v1
kind: Service
metadata:
  {{- if include "peerd.standalone" . }}
  # Charts of ztunnel and istio-cni look for this name.
  name: istiod{{ with .Values.revision }}-{{ . }}{{ end }}
  {{- else }}
  name: {{ include "peerd.name" . }}
  {{- end }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labelsWith" (list . (include "peerd.istiodLabels" . | fromYaml)) | nindent 4 }}
spec:
  selector:
    {{- include "peerd.selector" . | nindent 4 }}
  ports:
    {{- if include "peerd.standalone" . }}
    - {name: https-dns, port: 15012, targetPort: xds} # istiod's name for it
    {{- end }}
    - {name: tls-peers, port: 15013, targetPort: peers}
    {{- if .Values.gateways.create }}
    - {name: tls-gateways, port: 15016, targetPort: gateways}
    {{- end }}
    {{- if eq .Values.mode "addon" }}
    - {name: tls-mirrors, port: 15019, targetPort: mirrors}
    {{- end }}
    - {name: http-monitoring, port: 15014, targetPort: http-monitoring}
