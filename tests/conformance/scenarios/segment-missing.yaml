proves: A segment that does not exist is told on the Namespace; names stay those of mesh.internal.
covers: [segments]
clusters:
  west:
    segment: acme
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: the Segment is made
    change:
      west: [Segment acme: {domain: mesh.acme}]
      east: [Segment acme: {domain: mesh.acme}]
    ask: {east calls reviews.shop.mesh.acme: west}
