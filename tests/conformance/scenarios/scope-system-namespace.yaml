proves: Services of the system namespace never leave their cluster, whatever their labels say.
covers: [global services, D23]
clusters:
  west:
    - Service istio-system/istiod: {labels: {solo.io/service-scope: global-only}}
    - Pods istio-system/istiod: 1
  east: []
links: [east -> west]
ask: {east calls istiod.istio-system.mesh.internal: "error: the name does not resolve"}
