proves: A network without a way in has no endpoints, and the Gateway says what to mend.
covers: [networks, endpoints, fault network mismatch, fault gateway address missing]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {hbone: false}
ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
