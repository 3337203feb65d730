# Both clusters have this Service, but it is not global, so calls stay in their own cluster.
apiVersion: v1
kind: Service
metadata:
  name: payments
  namespace: sales
  labels: {app: payments}
  creationTimestamp: "2026-01-10T04:00:00Z"
spec:
  clusterIP: 10.96.0.31
  selector: {app: payments}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: payments-57f4b8d6c9-f4vxw
  generateName: payments-57f4b8d6c9-
  namespace: sales
  labels:
    app: payments
    version: v1
    pod-template-hash: 57f4b8d6c9
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: payments-57f4b8d6c9, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: payments
  containers:
    - name: payments
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.9.11
  podIPs: [{ip: 10.244.9.11}]
  conditions: [{type: Ready, status: "True"}]
