proves: A peer of a trust domain that is not listed gets no calls, and its Gateway says why; its gateway's identity is in that domain.
covers: [D29, istio 58427, fault trust domain]
clusters:
  west:
    trust-domain: west.local
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {annotations: {gateway.istio.io/trust-domain: west.local}}
ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
