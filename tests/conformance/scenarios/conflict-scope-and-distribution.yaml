proves: Unlike scopes and distributions are told on the Service that is not the oldest.
covers: [conflicts, D32, istio 58176]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
        created: 2026-01-01T00:00:00Z
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: segment}
        annotations: {networking.istio.io/traffic-distribution: PreferClose}
        created: 2026-02-01T00:00:00Z
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal: east 1/2, west 1/2
  west calls reviews.shop.mesh.internal: east 1/2, west 1/2
