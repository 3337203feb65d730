proves: A cluster that exports a service without endpoints gets no request for it.
covers: [global services, routing, endpoints]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: {count: 3, ready: 0}
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links: [east -> west, east -> north]
ask: {east calls reviews.shop.mesh.internal: north}
