proves: A port that only some clusters serve is sent only to those.
covers: [conflicts, endpoints]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, ports: [80, 90], created: 2026-01-01T00:00:00Z}
    - Pods shop/reviews: 1
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, created: 2026-02-01T00:00:00Z}
    - Pods shop/reviews: 1
  east: []
links: [east -> west, east -> north, west -> north]
ask:
  east calls reviews.shop.mesh.internal:80: north 1/2, west 1/2
  east calls reviews.shop.mesh.internal:90: west
