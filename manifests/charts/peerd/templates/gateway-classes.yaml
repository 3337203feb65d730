{{- if .Values.gatewayClasses.create }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-eastwest
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
spec:
  controllerName: peerd.io/eastwest-controller
  description: An east-west gateway of upstream Envoy, run by peerd
{{- /* Do not take over a GatewayClass that an istiod has created. */}}
{{- $found := lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" "istio-remote" }}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" ($found | default dict) }}
{{- if and (include "peerd.standalone" .) (or (not $found) (eq $owner .Release.Name)) }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-remote
  labels:
    {{- include "peerd.labels" . | nindent 4 }}
spec:
  # The same name as istiod uses, because this field cannot be changed when the mode changes.
  controllerName: istio.io/unmanaged-gateway
  description: Another cluster, the peer behind its east-west gateway
{{- end }}
{{- end }}
