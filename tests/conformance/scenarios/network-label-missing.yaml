proves: A Gateway without network label leads into the network that its peer names.
covers: [networks, D15, fault network mismatch]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {network: ""}
ask: {east calls reviews.shop.mesh.internal: west}
