proves: With global-only in both clusters the ordinary name leads to every cluster, its own first.
covers: [global services, D25, D26, takeover]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/reviews: 2
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.svc.cluster.local: east
  west calls reviews.shop.svc.cluster.local: west
  east calls reviews.shop.mesh.internal: east
then:
  - step: east has none left
    change: {east: [Pods shop/reviews: 0]}
    ask:
      east calls reviews.shop.svc.cluster.local: west
      east calls reviews.shop.mesh.internal: west
  - step: east is back
    change: {east: [Pods shop/reviews: 1]}
    ask:
      east calls reviews.shop.svc.cluster.local: east
