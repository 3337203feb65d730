# Only the storefront may call the catalog, wherever the storefront runs. Both clusters have this policy.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: catalog-callers, namespace: books}
spec:
  selector: {matchLabels: {app: catalog}}
  action: ALLOW
  rules:
    - from: [{source: {principals: [cluster.local/ns/web/sa/storefront]}}]
