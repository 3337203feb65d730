proves: A cluster that joins a segment moves its names at once, and back when it leaves.
covers: [segments, fault segment switch]
clusters:
  west:
    - Segment acme: {domain: mesh.acme}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Segment acme: {domain: mesh.acme}
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: west joins
    change:
      west: [Namespace istio-system: {labels: {topology.istio.io/network: west, admin.solo.io/segment: acme}}]
    ask:
      east calls reviews.shop.mesh.internal: "error: the name does not resolve"
      east calls reviews.shop.mesh.acme: west
  - step: the segment's domain changes
    change: {west: [Segment acme: {domain: mesh.corp}]}
    ask:
      east calls reviews.shop.mesh.corp: "error: the name does not resolve"
      west calls reviews.shop.mesh.corp: west
  - step: east is told of the new domain
    change: {east: [Segment acme: {domain: mesh.corp}]}
    ask:
      east calls reviews.shop.mesh.corp: west
      west calls reviews.shop.mesh.corp: west
  - step: west leaves
    change: {west: [Namespace istio-system: {labels: {topology.istio.io/network: west}}]}
    ask: {east calls reviews.shop.mesh.internal: west}
