proves: A waypoint without endpoints refuses; nobody goes around it, near or far.
covers: [waypoints, D30, istio 61092, istio 60806]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west by waypoint wp}
then:
  - step: the waypoint has no endpoint
    change: {west: [Waypoint shop/wp: 0]}
    ask:
      west calls reviews.shop.mesh.internal: "error: no healthy waypoint"
      west calls reviews.shop.svc.cluster.local: "error: no healthy waypoint"
      east calls reviews.shop.mesh.internal: "error: no healthy endpoint"
  - step: it is back
    change: {west: [Waypoint shop/wp: 2]}
    ask: {east calls reviews.shop.mesh.internal: west by waypoint wp}
