apiVersion: v1
kind: Namespace
metadata:
  name: sales
  labels: {istio.io/dataplane-mode: ambient}
---
apiVersion: v1
kind: Service
metadata:
  name: shipping
  namespace: sales
  labels: {app: shipping, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T09:00:00Z"
spec:
  clusterIP: 10.96.0.32
  selector: {app: shipping}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: shipping-69c5d7f84b-f4vxw
  generateName: shipping-69c5d7f84b-
  namespace: sales
  labels:
    app: shipping
    version: v1
    pod-template-hash: 69c5d7f84b
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: shipping-69c5d7f84b, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: shipping
  containers:
    - name: shipping
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.8.11
  podIPs: [{ip: 10.244.8.11}]
  conditions: [{type: Ready, status: "True"}]
