# Rights for automatic links (--linking), in peerd's namespace and in each of --gateway-namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: peerd-linking
  namespace: istio-system
rules:
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways]
    verbs: [get, create, patch, delete]
