{{- if .Values.networkPolicy.create }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "peerd.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "peerd.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Open to all namespaces, for ztunnels and Prometheus. Callers authenticate with a token or a certificate.
    - ports:
        {{- if include "peerd.standalone" . }}
        - {port: xds, protocol: TCP}
        {{- end }}
        - {port: http-monitoring, protocol: TCP}
    # For other clusters, which come through an east-west gateway, and for that gateway's configuration.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - {key: gateway.networking.k8s.io/gateway-name, operator: Exists}
      ports:
        - {port: peers, protocol: TCP}
        {{- if .Values.gateways.create }}
        - {port: gateways, protocol: TCP}
        {{- end }}
    {{- if eq .Values.mode "addon" }}
    # Only the istiods of this namespace read the mirrors.
    - from:
        - podSelector:
            matchLabels: {app: istiod}
        {{- range .Values.networkPolicy.istiodRanges }}
        - ipBlock: {cidr: {{ quote . }}}
        {{- end }}
      ports:
        - {port: mirrors, protocol: TCP}
    {{- end }}
{{- end }}
