apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  annotations:
    gateway.istio.io/service-account: istio-eastwest
    peering.peerd.io/expire-after: 36500d
    peering.peerd.io/issuer-sha256: b6171f419776de79f44aee6eb30b3c22ce9b8f1d976d780fdec3af4a16a351f9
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
