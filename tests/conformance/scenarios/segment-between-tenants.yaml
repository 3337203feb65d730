proves: Two tenants may use one name for two services; a global one is reached under its owner's domain.
covers: [segments, D25, istio 43906]
clusters:
  west:
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east:
    - Segment acme: {domain: mesh.acme}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal: east
  east calls reviews.shop.mesh.acme: west
  west calls reviews.shop.mesh.acme: west
  west calls reviews.shop.mesh.internal: east
then:
  - step: east's own fail, and the other tenant does not stand in
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
