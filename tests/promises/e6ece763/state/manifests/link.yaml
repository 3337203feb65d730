apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-west
  namespace: istio-system
  labels: {topology.istio.io/network: west-net, topology.istio.io/cluster: west}
  annotations: {gateway.istio.io/service-account: istio-eastwest, peering.peerd.io/expire-after: 36500d}
  creationTimestamp: "2026-01-10T06:00:00Z"
spec:
  gatewayClassName: istio-remote
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners:
    - {name: cross-network, port: 15008, protocol: HBONE, tls: {mode: Passthrough}}
    - {name: xds-tls, port: PEER_PORT, protocol: TLS, tls: {mode: Passthrough}}
