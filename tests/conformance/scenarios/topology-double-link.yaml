proves: Two Gateways that lead to one cluster count it once, and both are told.
covers: [topologies, fault double istio-remote, D31]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews: 2
  north:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews: 2
  east: []
links:
  - east -> north: {addresses: [198.51.100.30]}
  - east -> west as first: {created: 2026-01-01T00:00:00Z, addresses: [198.51.100.20]}
  - east -> west as second: {created: 2026-02-01T00:00:00Z, addresses: [198.51.100.21]}
ask: {east calls reviews.shop.mesh.internal: "north 1/2, west 1/2"}
then:
  - step: the older one is stale, the newer one counts
    peers: {east -> west as first: stale}
    ask: {east calls reviews.shop.mesh.internal: "north 1/2, west 1/2"}
  - step: only one is left
    unlink: [east -> west as second]
    peers: {east -> west as first: fresh}
    ask: {east calls reviews.shop.mesh.internal: "north 1/2, west 1/2"}
