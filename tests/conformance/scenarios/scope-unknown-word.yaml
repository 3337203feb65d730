proves: An unknown scope is reported on its object. It counts as cluster, unless it is a misspelt global.
covers: [global services, scope]
clusters:
  west:
    - Namespace shop: {labels: {solo.io/service-scope: global}}
    - Service shop/reviews: {labels: {solo.io/service-scope: globl, solo.io/service-takeover: maybe}}
    - Pods shop/reviews: 1
    - Namespace bank: {labels: {solo.io/service-scope: namespace}}
    - Service bank/ledger: {}
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls ledger.bank.mesh.internal: "error: the name does not resolve"
