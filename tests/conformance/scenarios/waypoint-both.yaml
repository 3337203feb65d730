proves: With a waypoint in each cluster the caller's own one decides, whatever the other is called.
covers: [waypoints, D30, istio 57394]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: gate}}
    - Pods shop/reviews: 1
    - Waypoint shop/gate: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal: east by waypoint wp
  west calls reviews.shop.mesh.internal: west by waypoint gate
then:
  - step: no local endpoints
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: east by waypoint wp}
