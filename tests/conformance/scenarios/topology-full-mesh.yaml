proves: Three clusters linked to each other each see all three.
covers: [topologies]
clusters:
  west:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 1
  north:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 1
links: [east -> west, east -> north, west -> east, west -> north, north -> east, north -> west]
ask:
  east calls reviews.shop.svc.cluster.local: east 1/3, north 1/3, west 1/3
  west calls reviews.shop.svc.cluster.local: east 1/3, north 1/3, west 1/3
  north calls reviews.shop.svc.cluster.local: east 1/3, north 1/3, west 1/3
