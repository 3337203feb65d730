apiVersion: v1
kind: Service
metadata:
  name: recommendations
  namespace: books
  labels: {app: recommendations, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T08:00:00Z"
spec:
  clusterIP: 10.96.0.23
  selector: {app: recommendations}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: recommendations-7b6c9f58d4-f4vxw
  generateName: recommendations-7b6c9f58d4-
  namespace: books
  labels:
    app: recommendations
    version: v1
    pod-template-hash: 7b6c9f58d4
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: recommendations-7b6c9f58d4, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: recommendations
  containers:
    - name: recommendations
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.7.11
  podIPs: [{ip: 10.244.7.11}]
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: recommendations-7b6c9f58d4-j5tbq
  generateName: recommendations-7b6c9f58d4-
  namespace: books
  labels:
    app: recommendations
    version: v1
    pod-template-hash: 7b6c9f58d4
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: recommendations-7b6c9f58d4, controller: true}
spec:
  nodeName: west-node-2
  serviceAccountName: recommendations
  containers:
    - name: recommendations
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.7.12
  podIPs: [{ip: 10.244.7.12}]
  conditions: [{type: Ready, status: "True"}]
