apiVersion: v1
kind: Namespace
metadata:
  name: sales
  labels: {istio.io/dataplane-mode: ambient}
---
# Only in east.
apiVersion: v1
kind: Service
metadata:
  name: orders
  namespace: sales
  labels: {app: orders, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T03:00:00Z"
spec:
  clusterIP: 10.96.0.30
  selector: {app: orders}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-6d5c7b8f49-f4vxw
  generateName: orders-6d5c7b8f49-
  namespace: sales
  labels:
    app: orders
    version: v1
    pod-template-hash: 6d5c7b8f49
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: orders-6d5c7b8f49, controller: true}
spec:
  nodeName: east-node-1
  serviceAccountName: orders
  containers:
    - name: orders
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.3.11
  podIPs: [{ip: 10.244.3.11}]
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: orders-6d5c7b8f49-j5tbq
  generateName: orders-6d5c7b8f49-
  namespace: sales
  labels:
    app: orders
    version: v1
    pod-template-hash: 6d5c7b8f49
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: orders-6d5c7b8f49, controller: true}
spec:
  nodeName: east-node-2
  serviceAccountName: orders
  containers:
    - name: orders
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.3.12
  podIPs: [{ip: 10.244.3.12}]
  conditions: [{type: Ready, status: "True"}]
