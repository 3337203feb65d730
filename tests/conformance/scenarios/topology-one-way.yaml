proves: A link is one way, and works without the other.
covers: [topologies, D14]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Service shop/ledger: {labels: {solo.io/service-scope: global}}
    - Pods shop/ledger: 1
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  west calls ledger.shop.mesh.internal: "error: the name does not resolve"
