apiVersion: v1
kind: Namespace
metadata:
  name: books
  labels: {istio.io/dataplane-mode: ambient}
---
# In both clusters, here with one Pod less.
apiVersion: v1
kind: Service
metadata:
  name: catalog
  namespace: books
  labels: {app: catalog, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T05:00:00Z"
spec:
  clusterIP: 10.96.0.20
  selector: {app: catalog}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
apiVersion: v1
kind: Pod
metadata:
  name: catalog-5b7f9c4d68-f4vxw
  generateName: catalog-5b7f9c4d68-
  namespace: books
  labels:
    app: catalog
    version: v1
    pod-template-hash: 5b7f9c4d68
  annotations:
    ambient.istio.io/redirection: enabled
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: catalog-5b7f9c4d68, controller: true}
spec:
  nodeName: west-node-1
  serviceAccountName: catalog
  containers:
    - name: catalog
      ports: [{name: http, containerPort: 8080}]
status:
  phase: Running
  podIP: 10.244.2.11
  podIPs: [{ip: 10.244.2.11}]
  conditions: [{type: Ready, status: "True"}]
