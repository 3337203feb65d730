# peerd's rights in its own namespace with --mode=addon. It does not use istiod's CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: peerd
  namespace: istio-system
rules:
  # The mesh configuration.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch]
  # The snapshot of imports, the peers' renewed CAs, and the defaults of the first start.
  # Server-side apply needs both create and patch.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [peerd-imports, peerd-issuers, peerd-defaults]
    verbs: [get, create, patch]
  # The proof that a renewed CA is still this cluster's.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [peerd-succession]
    verbs: [get, patch]
  # To read the flags of istiod (D41).
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch]
  # The Lease, which decides which replica writes. Those of other revisions show whether these still run.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create]
  # The chart adds the name, which depends on the revision. The admission policy allows only peerd's Leases.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [update]
