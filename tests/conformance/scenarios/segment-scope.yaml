proves: Scope segment is seen by clusters of the same segment only.
covers: [segments, global services, D25]
clusters:
  west:
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Service shop/reviews: {labels: {solo.io/service-scope: segment}}
      - Pods shop/reviews: 1
  east:
    segment: acme
    objects: [Segment acme: {domain: mesh.acme}]
  north: []
links: [east -> west, north -> west]
ask:
  east calls reviews.shop.mesh.acme: west
  north calls reviews.shop.mesh.acme: "error: the name does not resolve"
