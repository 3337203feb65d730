proves: A gateway may be a host name, as cloud load balancers are.
covers: [networks, endpoints, fault slow host name]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {addresses: [gw.west.example.org]}
ask: {east calls reviews.shop.mesh.internal: west}
