proves: The cluster without the label reaches the service, adds no endpoints, and keeps its own name as it is.
covers: [global services, scope]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls reviews.shop.svc.cluster.local: east
  west calls reviews.shop.mesh.internal: west
then:
  - step: west fails, and nobody stands in
    change: {west: [Pods shop/reviews: {count: 1, ready: 0}]}
    ask:
      east calls reviews.shop.mesh.internal: "error: no healthy endpoint"
      west calls reviews.shop.mesh.internal: "error: no healthy endpoint"
  - step: the label on both sides
    change: {east: [Service shop/reviews: {labels: {solo.io/service-scope: global}}]}
    ask:
      east calls reviews.shop.mesh.internal: east
      west calls reviews.shop.mesh.internal: east
