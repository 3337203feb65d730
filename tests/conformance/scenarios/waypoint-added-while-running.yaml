proves: A waypoint that is added is used from everywhere, its identity is known before its first answer.
covers: [waypoints, istio 61609]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: bound to a waypoint
    change:
      west:
        - Waypoint shop/wp: 1
        - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    ask:
      east calls reviews.shop.mesh.internal: west by waypoint wp
      west calls reviews.shop.mesh.internal: west by waypoint wp
  - step: and off again
    change:
      west:
        - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: none}}
    ask: {east calls reviews.shop.mesh.internal: west}
