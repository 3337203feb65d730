proves: A stale peer keeps its share, because calls do not need its control plane.
covers: [partition, D21]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 20
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east: []
links: [east -> west, east -> north]
ask: {east calls reviews.shop.mesh.internal: "north 1/11, west 10/11"}
then:
  - step: west is stale
    peers: {east -> west: stale}
    ask: {east calls reviews.shop.mesh.internal: "north 1/11, west 10/11"}
  - step: north fails
    change: {north: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: north is back
    change: {north: [Pods shop/reviews: 2]}
    ask: {east calls reviews.shop.mesh.internal: "north 1/11, west 10/11"}
  - step: both are stale
    peers: {east -> north: stale}
    ask: {east calls reviews.shop.mesh.internal: "north 1/11, west 10/11"}
