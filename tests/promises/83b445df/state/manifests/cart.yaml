apiVersion: v1
kind: Service
metadata:
  name: cart
  namespace: shop
  labels: {solo.io/service-scope: global}
  creationTimestamp: "2026-01-10T06:00:00Z"
spec:
  clusterIP: 10.96.0.1
  selector: {app: cart}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata:
  name: cart-1
  namespace: shop
  labels: {app: cart}
  annotations: {ambient.istio.io/redirection: enabled}
spec: {nodeName: node-1, serviceAccountName: cart}
status:
  phase: Running
  podIP: 10.244.0.1
  podIPs: [{ip: 10.244.0.1}]
  conditions: [{type: Ready, status: "True"}]
