proves: Of one address in several clusters ours counts, then the peer's whose Gateway is older; both Gateways say so.
covers: [networks, D31]
clusters:
  north:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: {count: 2, ips: [10.7.0.1, 10.7.0.2]}
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: {count: 3, ips: [10.7.0.2, 10.7.0.3, 10.7.0.4]}
  east:
    network: flat
    objects:
      - Pods shop/other: {count: 1, ips: [10.7.0.4]}
links:
  - east -> north: {created: "2026-02-02T00:00:00Z"}
  - east -> west: {created: "2026-01-01T00:00:00Z"}
ask: {east calls reviews.shop.mesh.internal: "north 1/3, west 2/3"}
then:
  - step: our Pod is gone
    change: {east: [Pods shop/other: 0]}
    ask: {east calls reviews.shop.mesh.internal: "north 1/4, west 3/4"}
  - step: the older Gateway is gone
    unlink: [east -> west]
    ask: {east calls reviews.shop.mesh.internal: north}
