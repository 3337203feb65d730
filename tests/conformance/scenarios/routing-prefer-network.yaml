proves: By default the own network is preferred, whatever the zones.
covers: [routing, D26, PreferNetwork]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews in eu/eu-1: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews in us/us-1: 1
links: [east -> west]
ask:
  east at eu/eu-1 calls reviews.shop.mesh.internal: east
