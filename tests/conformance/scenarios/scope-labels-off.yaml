proves: Labels off again leave nothing behind, in either cluster.
covers: [global services, D28]
clusters:
  west:
    - Service shop/reviews: {}
    - Pods shop/reviews: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
then:
  - step: labelled
    change: {west: [Service shop/reviews: {labels: {solo.io/service-scope: global-only}}]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: labels off
    change: {west: [Service shop/reviews: {}]}
    ask:
      east calls reviews.shop.mesh.internal: "error: the name does not resolve"
      west calls reviews.shop.svc.cluster.local: west
