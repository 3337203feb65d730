proves: A port that only the younger Service has leads to its cluster, and the owner that lacks it is told.
covers: [conflicts, D32]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, created: 2026-01-01T00:00:00Z}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, ports: [80, 90], created: 2026-03-01T00:00:00Z}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal:80: east
  east calls reviews.shop.mesh.internal:90: east
  east calls reviews.shop.svc.cluster.local:90: east
  west calls reviews.shop.mesh.internal:90: east
then:
  - step: the oldest goes
    change: {west: [Gone Service shop/reviews]}
    ask:
      east calls reviews.shop.mesh.internal:90: east
      west calls reviews.shop.mesh.internal:90: east
