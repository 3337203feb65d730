proves: A Namespace's label makes its Services global, and one of them opts out.
covers: [global services, D25, scope, fault takeover diverts]
clusters:
  west:
    - Namespace shop: {labels: {solo.io/service-scope: global}}
    - Service shop/reviews: {}
    - Pods shop/reviews: 1
    - Service shop/ledger: {labels: {solo.io/service-scope: cluster}}
    - Pods shop/ledger: 1
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls ledger.shop.mesh.internal: "error: the name does not resolve"
  west calls ledger.shop.svc.cluster.local: west
then:
  - step: the Namespace's label goes
    change: {west: [Namespace shop: {}]}
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
