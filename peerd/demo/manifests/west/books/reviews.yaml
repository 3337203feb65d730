# Only in west: east has neither this Service nor its Pods.
apiVersion: v1
kind: Service
metadata:
  name: reviews
  namespace: books
  labels: {app: reviews, istio.io/global: "true"}
  creationTimestamp: "2026-01-10T06:00:00Z"
spec:
  clusterIP: 10.96.0.21
  selector: {app: reviews}
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
  trafficDistribution: PreferClose
