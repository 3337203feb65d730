apiVersion: v1
kind: Namespace
metadata: {name: istio-system, labels: {topology.istio.io/network: east-net}}
---
apiVersion: v1
kind: Node
metadata:
  name: node-1
  labels: {topology.kubernetes.io/region: east, topology.kubernetes.io/zone: east-a}
status:
  addresses: [{type: InternalIP, address: 172.18.0.1}]
