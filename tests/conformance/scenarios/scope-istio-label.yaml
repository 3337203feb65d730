proves: istio.io/global=true takes over the ordinary name without any preference, as OSS does.
covers: [global services, D25, D26]
clusters:
  west:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 3
  east:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.svc.cluster.local: east 1/4, west 3/4
  east calls reviews.shop.mesh.internal: east
