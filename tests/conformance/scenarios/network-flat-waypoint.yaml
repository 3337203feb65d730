proves: A service behind a waypoint on our own network is entered by the gateway, so that nobody passes the waypoint.
covers: [networks, waypoints, D30, D31, istio 61092, istio 58133]
clusters:
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
      - Pods shop/reviews: 2
      - Waypoint shop/wp
  east: {network: flat, objects: []}
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west by waypoint wp}
then:
  - step: the waypoint is detached
    change: {west: [Service shop/reviews: {labels: {solo.io/service-scope: global}}]}
    ask: {east calls reviews.shop.mesh.internal: west}
