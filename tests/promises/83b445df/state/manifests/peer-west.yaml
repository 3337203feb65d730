apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  annotations:
    gateway.istio.io/service-account: istio-eastwest
    peering.peerd.io/expire-after: 36500d
  creationTimestamp: "2026-01-10T06:00:00Z"
  labels:
    topology.istio.io/cluster: west
    topology.istio.io/network: west-net
  name: peer-west
  namespace: istio-system
spec:
  addresses:
  - type: IPAddress
    value: 127.0.0.1
  gatewayClassName: istio-remote
  listeners:
  - name: cross-network
    port: 15008
    protocol: HBONE
    tls:
      mode: Passthrough
  - name: xds-tls
    port: PEER_PORT
    protocol: TLS
    tls:
      mode: Passthrough
