proves: Of Services made in the same second the first by cluster name wins, everywhere the same one.
covers: [conflicts, D32]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, ports: [80]}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, ports: [80, 90]}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal:90: east
  west calls reviews.shop.mesh.internal:90: east
