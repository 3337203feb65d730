proves: An expired peer is withdrawn whole and comes back whole.
covers: [partition, D21]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: expired
    peers: {east -> west: expired}
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
  - step: back
    peers: {east -> west: fresh}
    ask: {east calls reviews.shop.mesh.internal: west}
