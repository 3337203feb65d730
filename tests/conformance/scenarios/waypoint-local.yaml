proves: A local waypoint serves the global name, with local endpoints and without.
covers: [waypoints, D30, istio 57779]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: east by waypoint wp
  east calls reviews.shop.svc.cluster.local: east by waypoint wp
then:
  - step: no local endpoints
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: east by waypoint wp}
