# peerd's rights in all namespaces. tests/integration/test_rbac.py runs peerd with only these and role.yaml. That test
# fails if a verb is missing or unused.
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
  # To say in a Service's status which NetworkPolicy drops its calls between clusters.
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch]
  # To report the policies and routes that no proxy follows without an istiod.
  - apiGroups: [security.istio.io]
    resources: [requestauthentications]
    verbs: [list, watch]
  - apiGroups: [extensions.istio.io]
    resources: [wasmplugins, trafficextensions]
    verbs: [list, watch]
  - apiGroups: [networking.istio.io]
    resources: [envoyfilters, virtualservices, destinationrules]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes, grpcroutes, tcproutes, tlsroutes]
    verbs: [list, watch]
  - apiGroups: [telemetry.istio.io]
    resources: [telemetries]
    verbs: [list, watch]
  # To say in a Service's status which Ingress does not reach its Pods in other clusters.
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  # To find out whether a missing kind is not installed, or only not served yet.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get]
  # To warn if Istio's validating webhook is left without an istiod. It would refuse all Istio objects.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [istiod-default-validator]
    verbs: [get]
  # To verify the tokens of ztunnels.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  # The root certificates, in every namespace. Server-side apply needs both create and patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [istio-ca-root-cert, istio-ca-crl]
    verbs: [list, watch, create, patch]
  # Generated ServiceEntries, which record the addresses of global names.
  - apiGroups: [networking.istio.io]
    resources: [serviceentries]
    verbs: [get, create, patch, delete]
  - apiGroups: [networking.istio.io]
    resources: [serviceentries/status]
    verbs: [patch]
  # To delete entries that peerd generated for an istiod, after a change to standalone mode.
  - apiGroups: [networking.istio.io]
    resources: [workloadentries]
    verbs: [delete]
  # ServiceImports of the Multi-Cluster Services API.
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceimports]
    verbs: [get, create, patch, delete]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceimports/status, serviceexports/status]
    verbs: [patch]
  # Conditions and Events in all namespaces. To count a repeated Event, peerd reads it first.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways/status, gatewayclasses/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [get, create, patch]
