proves: internalTrafficPolicy Local keeps requests on the caller's node, for the global name as well.
covers: [routing, internalTrafficPolicy]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, internalTrafficPolicy: Local}
    - Pods shop/reviews: {count: 1, node: n1}
  east: []
links: [east -> west]
ask:
  west on n1 calls reviews.shop.mesh.internal: west
  west on n2 calls reviews.shop.mesh.internal: "error: no healthy endpoint"
  east on n1 calls reviews.shop.mesh.internal: west
