# This cluster's own gateway: HBONE for workloads, TLS passthrough to peerd's peer port.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    topology.istio.io/network: west-net
    topology.istio.io/cluster: west
spec:
  gatewayClassName: istio-eastwest
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners:
    - {name: cross-network, port: ${west_hbone}, protocol: HBONE, tls: {mode: Passthrough}}
    - {name: xds-tls, port: ${west_peer}, protocol: TLS, tls: {mode: Passthrough}}
---
# The other cluster: peerd dials its xds-tls listener, workloads go through its HBONE listener.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-remote-peer-east
  namespace: istio-system
  labels:
    topology.istio.io/network: east-net
    topology.istio.io/cluster: east
    topology.kubernetes.io/region: east
  annotations:
    gateway.istio.io/service-account: istio-eastwest
    gateway.istio.io/trust-domain: cluster.local
  creationTimestamp: "2026-01-05T09:00:00Z"
spec:
  gatewayClassName: istio-remote
  addresses: [{type: IPAddress, value: 127.0.0.1}]
  listeners:
    - {name: cross-network, port: ${east_hbone}, protocol: HBONE, tls: {mode: Passthrough}}
    - {name: xds-tls, port: ${east_peer}, protocol: TLS, tls: {mode: Passthrough}}
