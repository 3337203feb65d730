apiVersion: v1
kind: Service
metadata:
  name: ratings
  namespace: books
  labels: {app: ratings, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T07:00:00Z"
spec:
  clusterIP: 10.96.0.22
  selector: {app: ratings}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: ratings-5fd8b7c964-f4vxw
  generateName: ratings-5fd8b7c964-
  namespace: books
  labels:
    app: ratings
    version: v1
    pod-template-hash: 5fd8b7c964
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: ratings-5fd8b7c964, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: ratings
  containers:
    - name: ratings
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.6.11
  podIPs: [{ip: 10.244.6.11}]
  conditions: [{type: Ready, status: "True"}]
