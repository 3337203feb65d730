proves: PreferSameZone ranks as PreferClose does.
covers: [routing, D26, PreferSameZone]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferSameZone}
    - Pods shop/reviews in eu/eu-1: 1
    - Pods shop/reviews in eu/eu-2: 1
  east: []
links: [east -> west, west -> east]
ask:
  west at eu/eu-2 calls reviews.shop.mesh.internal: west
  east at eu/eu-2 calls reviews.shop.mesh.internal: west
