# Rights to run east-west gateways (--gateway-image), in peerd's namespace and in each of --gateway-namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: peerd-gateways
  namespace: istio-system
rules:
  # The parameters of gateways, and the objects that peerd creates for them.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  - apiGroups: [""]
    resources: [serviceaccounts, services]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, list, create, patch, delete]
