proves: PreferSameNode prefers the caller's node and falls back to everybody.
covers: [routing, D26, PreferSameNode]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferSameNode}
    - Pods shop/reviews: {count: 1, node: n1}
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferSameNode}
    - Pods shop/reviews: {count: 1, node: n1}
links: [east -> west]
ask:
  east on n1 calls reviews.shop.mesh.internal: east
  east on n2 calls reviews.shop.mesh.internal: east
then:
  - step: nobody near
    change: {east: [Pods shop/reviews: 0]}
    ask: {east on n2 calls reviews.shop.mesh.internal: west}
