{{- with .Values.eastwest }}
{{- if .create }}
{{- if semverCompare "<1.30.0-0" $.Capabilities.KubeVersion.Version }}
{{- fail "eastwest.create: east-west gateways need Kubernetes 1.30; set it to false on an older one" }}
{{- end }}
{{- $parameters := dict }}
{{- if .deployment }}
{{- $deployment := dict }}
{{- $pod := omit .deployment "replicas" "spec" }}
{{- if hasKey .deployment "replicas" }}{{ $_ := set $deployment "replicas" .deployment.replicas }}{{ end }}
{{- if $pod }}{{ $_ := set $deployment "template" (dict "spec" $pod) }}{{ end }}
{{- $_ := set $parameters "deployment" (dict "spec" (merge (.deployment.spec | default dict) $deployment)) }}
{{- end }}
{{- if eq (toString .fixedUser) "false" }}
{{- /* A null removes the field from the Deployment that peerd makes. */}}
{{- $place := $parameters }}
{{- range list "deployment" "spec" "template" "spec" "securityContext" }}
{{- $_ := set $place . (get $place . | default dict) }}
{{- $place = get $place . }}
{{- end }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if not (hasKey $place .) }}{{ $_ := set $place . nil }}{{ end }}
{{- end }}
{{- end }}
{{- $service := deepCopy .service }}
{{- if and (eq (first .dataplaneServiceTypes) "nodeport") (not (dig "spec" "type" "" $service)) }}
{{- $_ := set $service "spec" (merge ($service.spec | default dict) (dict "type" "NodePort")) }}
{{- end }}
{{- if $service }}{{ $_ := set $parameters "service" $service }}{{ end }}
{{- with .horizontalPodAutoscaler }}{{ $_ := set $parameters "horizontalPodAutoscaler" . }}{{ end }}
{{- with .podDisruptionBudget }}{{ $_ := set $parameters "podDisruptionBudget" . }}{{ end }}
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: {{ .name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "peering.labels" $ | nindent 4 }}
    istio.io/expose-istiod: "15012"
    topology.istio.io/cluster: {{ required "eastwest.cluster: this cluster's id is needed" .cluster | quote }}
    topology.istio.io/network: {{ required "eastwest.network: this cluster's network is needed" .network | quote }}
  annotations:
    peering.solo.io/data-plane-service-type: {{ first .dataplaneServiceTypes }}
    {{- with .annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  gatewayClassName: istio-eastwest
  {{- if or $parameters $.Values.commonLabels }}
  infrastructure:
    {{- with $.Values.commonLabels }}
    labels:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    {{- if $parameters }}
    parametersRef:
      group: ""
      kind: ConfigMap
      name: {{ .name }}-parameters
    {{- end }}
  {{- end }}
  listeners:
    - name: cross-network
      port: 15008
      protocol: HBONE
      tls: {mode: Passthrough}
    - name: xds-tls
      port: 15012
      protocol: TLS
      tls: {mode: Passthrough}
    {{- if .sidecars }}
    - name: tls-passthrough
      port: 15443
      protocol: TLS
      tls: {mode: Passthrough}
    {{- end }}
{{- if $parameters }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .name }}-parameters
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "peering.labels" $ | nindent 4 }}
data:
  {{- range $key, $value := $parameters }}
  {{ $key }}: |
    {{- toYaml $value | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
