proves: A waypoint of the destination's cluster applies to requests that come from elsewhere.
covers: [waypoints, D30, istio 61609, istio 57394, identity]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: east}
then:
  - step: no local endpoints
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: west by waypoint wp}
