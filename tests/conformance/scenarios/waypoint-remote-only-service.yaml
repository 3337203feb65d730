proves: A cluster without the Service reaches it through the waypoint of the cluster that has it.
covers: [waypoints, D30, istio 57395, istio 60985]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west by waypoint wp}
then:
  - step: the waypoint goes and comes back under another name
    change:
      west:
        - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: other}}
        - Waypoint shop/other: 1
    ask: {east calls reviews.shop.mesh.internal: west by waypoint other}
