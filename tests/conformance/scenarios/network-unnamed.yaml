proves: Two clusters that name no network are not taken to be on one; the Gateway says what to label.
covers: [networks, D31, fault network label missing]
clusters:
  west:
    network: ""
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east: {network: "", objects: []}
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
