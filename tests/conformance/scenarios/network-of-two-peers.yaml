proves: Two peers on one network are each reached through their own gateway.
covers: [networks, istio 56960, endpoints]
clusters:
  west:
    network: continent
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 3
  north:
    network: continent
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east: []
links: [east -> west, east -> north]
ask: {east calls reviews.shop.mesh.internal: "north 1/4, west 3/4"}
