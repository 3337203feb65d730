proves: Without waypoints requests go to endpoints, local ones first.
covers: [waypoints, D30]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: east}
then:
  - step: no local endpoints
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: west}
