proves: Takeover is asked for in each cluster by itself; the other one keeps its ordinary name.
covers: [global services, D23, takeover, fault takeover diverts]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, solo.io/service-takeover: "true"}}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask: {east calls reviews.shop.svc.cluster.local: east}
then:
  - step: nobody is ready anywhere near
    change:
      east: [Pods shop/reviews: {count: 1, ready: 0}]
    ask:
      east calls reviews.shop.svc.cluster.local: west
      west calls reviews.shop.svc.cluster.local: west
  - step: and the other way round
    change:
      east: [Pods shop/reviews: 1]
      west: [Pods shop/reviews: 0]
    ask:
      west calls reviews.shop.svc.cluster.local: "error: no healthy endpoint"
      west calls reviews.shop.mesh.internal: east
