{{- if .Values.remote.create }}
{{- range $index, $peer := .Values.remote.items }}
{{- $where := printf "remote.items[%d]" $index }}
{{- $cluster := required (printf "%s.cluster: the peer's cluster id is needed" $where) $peer.cluster }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: {{ $peer.name | default (printf "istio-remote-peer-%s" $cluster) }}
  namespace: {{ $peer.namespace | default $.Release.Namespace | quote }}
  labels:
    {{- include "peering.labels" $ | nindent 4 }}
    topology.istio.io/cluster: {{ $cluster | quote }}
    topology.istio.io/network: {{ required (printf "%s.network: the peer's network is needed" $where) $peer.network | quote }}
    {{- with $peer.region }}
    topology.kubernetes.io/region: {{ . | quote }}
    {{- end }}
    {{- with $peer.zone }}
    topology.kubernetes.io/zone: {{ . | quote }}
    {{- end }}
  annotations:
    {{- $annotations := dict "gateway.istio.io/service-account" ($peer.serviceAccount | default "istio-eastwest") }}
    {{- with $peer.trustDomain }}{{ $_ := set $annotations "gateway.istio.io/trust-domain" . }}{{ end }}
    {{- with $peer.preferredDataplaneServiceType }}
    {{- $_ := set $annotations "peering.solo.io/preferred-data-plane-service-type" . }}
    {{- end }}
    {{- range $name, $value := $peer.annotations }}{{ $_ := set $annotations $name $value }}{{ end }}
    {{- toYaml $annotations | nindent 4 }}
spec:
  gatewayClassName: istio-remote
  addresses:
    - type: {{ $peer.addressType | default "IPAddress" }}
      value: {{ required (printf "%s.address: the peer's east-west gateway is needed" $where) $peer.address | quote }}
    {{- with $peer.moreAddresses }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  listeners:
    - name: cross-network
      port: {{ $peer.dataPort | default 15008 }}
      protocol: HBONE
      tls: {mode: Passthrough}
    - name: xds-tls
      port: {{ $peer.nodeport | default 15012 }}
      protocol: TLS
      tls: {mode: Passthrough}
{{- end }}
{{- end }}
