proves: A Gateway whose network label is not the peer's network is told; the commonest fault is not silent.
covers: [networks, fault network mismatch]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {network: wset}
ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
then:
  - step: the label is corrected
    link: [east -> west: {network: west}]
    ask: {east calls reviews.shop.mesh.internal: west}
