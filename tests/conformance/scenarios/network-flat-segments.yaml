proves: On one network, too, a tenant's endpoints are told to clusters of its own segment only.
covers: [segments, networks, D25, D31]
clusters:
  acme:
    network: flat
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Service shop/reviews: {labels: {solo.io/service-scope: segment}}
      - Pods shop/reviews: 1
  sister:
    network: flat
    segment: acme
    objects: [Segment acme: {domain: mesh.acme}]
  other: {network: flat, objects: []}
links: [sister -> acme, other -> acme]
ask:
  sister calls reviews.shop.mesh.acme: acme
  other calls reviews.shop.mesh.acme: "error: the name does not resolve"
