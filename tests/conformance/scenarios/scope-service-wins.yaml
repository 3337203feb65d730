proves: The Service's own label wins over its Namespace's, both ways.
covers: [global services, D25, scope]
clusters:
  west:
    - Namespace shop: {labels: {solo.io/service-scope: cluster}}
    - Namespace bank: {labels: {solo.io/service-scope: global-only}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Service bank/ledger: {labels: {solo.io/service-scope: global}}
    - Pods bank/ledger: 1
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls ledger.bank.mesh.internal: west
