proves: Requests follow health from cluster to cluster and come home again.
covers: [routing, failover, istio 57537]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
links: [east -> west, east -> north]
ask: {east calls reviews.shop.mesh.internal: east}
then:
  - step: half of east fails
    change: {east: [Pods shop/reviews: {count: 2, ready: 1}]}
    ask: {east calls reviews.shop.mesh.internal: east}
  - step: all of east fails
    change: {east: [Pods shop/reviews: {count: 2, ready: 0}]}
    ask: {east calls reviews.shop.mesh.internal: "north 1/2, west 1/2"}
  - step: west fails too
    change: {west: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: north}
  - step: all are well again
    change: {east: [Pods shop/reviews: 2], west: [Pods shop/reviews: 2]}
    ask: {east calls reviews.shop.mesh.internal: east}
