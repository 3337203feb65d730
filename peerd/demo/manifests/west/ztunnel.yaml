# The node proxies. A real one authenticates with a token that is bound to this Pod.
apiVersion: v1
kind: Pod
metadata:
  name: ztunnel-1
  generateName: ztunnel-
  namespace: istio-system
  uid: a0000000-0000-4000-8000-000000000001
  labels: {app: ztunnel}
  ownerReferences:
    - {apiVersion: apps/v1, kind: DaemonSet, name: ztunnel, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: ztunnel
status:
  phase: Running
  podIP: 10.244.0.11
  podIPs: [{ip: 10.244.0.11}]
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: ztunnel-2
  generateName: ztunnel-
  namespace: istio-system
  uid: a0000000-0000-4000-8000-000000000002
  labels: {app: ztunnel}
  ownerReferences:
    - {apiVersion: apps/v1, kind: DaemonSet, name: ztunnel, controller: true}
spec:
  nodeName: west-node-2
  serviceAccountName: ztunnel
status:
  phase: Running
  podIP: 10.244.0.12
  podIPs: [{ip: 10.244.0.12}]
  conditions: [{type: Ready, status: "True"}]
