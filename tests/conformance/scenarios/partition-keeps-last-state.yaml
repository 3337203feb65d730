proves: A cut peer's last word stays; what it says afterwards counts when it is back.
covers: [partition]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: the line is cut, and west scales meanwhile
    peers: {east -> west: cut}
    change: {west: [Pods shop/reviews: 7, Service shop/new: {labels: {solo.io/service-scope: global}}]}
    ask:
      east calls reviews.shop.mesh.internal: west
      east calls new.shop.mesh.internal: "error: the name does not resolve"
  - step: it is stale, and nobody else has it
    peers: {east -> west: stale}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: it is back
    peers: {east -> west: fresh}
    ask: {east calls reviews.shop.mesh.internal: west}
