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
{{- if .Values.gateways.create }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "peerd.name" . }}-gateways
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "peerd.labelsWith" (list . .Values.podMonitor.labels) | nindent 4 }}
spec:
  namespaceSelector:
    matchNames: {{ concat (list .Release.Namespace) .Values.gateways.namespaces (.Values.gateways.trustedNamespaces | default list) | uniq | toJson }}
  selector:
    matchLabels: {sidecar.istio.io/inject: "false"}
    matchExpressions:
      - {key: gateway.networking.k8s.io/gateway-name, operator: Exists}
      # The Pods of Istio's own gateways and waypoints have this label.
      - {key: gateway.istio.io/managed, operator: DoesNotExist}
  podMetricsEndpoints:
    - port: metrics
      path: /stats/prometheus
      interval: {{ .Values.podMonitor.interval }}
      relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_container_name], regex: envoy}
        # By this label, the alerts and panels tell our Envoys from Istio's, whose metrics have the same names.
        - action: replace
          sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_label_gateway_networking_k8s_io_gateway_name]
          separator: /
          targetLabel: peerd_gateway
{{- end }}
{{- end }}
