proves: A taken-over name reaches clusters of the own segment only; what another tenant calls so is another service.
covers: [global services, segments, D23, D25, takeover, istio 43906]
clusters:
  west:
    segment: beta
    objects:
      - Segment beta: {domain: mesh.beta}
      - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
      - Pods shop/reviews: 2
  north:
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east:
    segment: acme
    objects:
      - Segment acme: {domain: mesh.acme}
      - Segment beta: {domain: mesh.beta}
      - Namespace shop: {labels: {solo.io/service-takeover: "true"}}
links:
  - east -> west: {annotations: {peering.peerd.io/allow-takeover: "true"}}
  - east -> north
ask:
  east calls reviews.shop.svc.cluster.local: north
  east calls reviews.shop.mesh.acme: north
  east calls reviews.shop.mesh.beta: west
then:
  - step: nobody is left in the segment, and the other tenant does not stand in
    change: {north: [Pods shop/reviews: 0]}
    ask:
      east calls reviews.shop.svc.cluster.local: "error: no healthy endpoint"
      east calls reviews.shop.mesh.beta: west
  - step: west joins the segment
    change:
      west:
        - Segment acme: {domain: mesh.acme}
        - Namespace istio-system: {labels: {topology.istio.io/network: west, admin.solo.io/segment: acme}}
    ask:
      east calls reviews.shop.svc.cluster.local: west
      east calls reviews.shop.mesh.acme: west
      east calls reviews.shop.mesh.beta: "error: the name does not resolve"
