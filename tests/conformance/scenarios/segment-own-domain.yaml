proves: In a segment names are of its domain; mesh.internal stops resolving there.
covers: [segments, D25]
clusters:
  west:
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east:
    segment: acme
    objects: [Segment acme: {domain: mesh.acme}]
links: [east -> west]
ask:
  east calls reviews.shop.mesh.acme: west
  west calls reviews.shop.mesh.acme: west
  east calls reviews.shop.mesh.internal: "error: the name does not resolve"
  west calls reviews.shop.mesh.internal: "error: the name does not resolve"
