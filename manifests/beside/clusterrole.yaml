# peerd's rights in all namespaces with --mode=beside. istiod manages the CA, roots and addresses (D33, D34).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: peerd
rules:
  # The objects from which peerd derives workloads, services and policies.
  - apiGroups: [""]
    resources: [namespaces, nodes, pods, services]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses, gateways]
    verbs: [list, watch]
  - apiGroups: [networking.istio.io]
    resources: [serviceentries, workloadentries]
    verbs: [list, watch]
  - apiGroups: [security.istio.io]
    resources: [authorizationpolicies, peerauthentications]
    verbs: [list, watch]
  - apiGroups: [admin.solo.io]
    resources: [segments]
    verbs: [list, watch]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceexports, serviceimports]
    verbs: [list, watch]
  # To find out whether a missing kind is not installed, or only not served yet.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get]
  # To verify the tokens of ztunnels.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  # Generated entries, from which istiod serves global names. Server-side apply needs both create and patch.
  - apiGroups: [networking.istio.io]
    resources: [serviceentries, workloadentries]
    verbs: [get, create, patch, delete]
  # ServiceImports of the Multi-Cluster Services API.
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceimports]
    verbs: [get, create, patch, delete]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceimports/status, serviceexports/status]
    verbs: [patch]
  # peerd's own conditions, and Events in all namespaces. To count a repeated Event, peerd reads it first.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways/status, gatewayclasses/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [get, create, patch]
