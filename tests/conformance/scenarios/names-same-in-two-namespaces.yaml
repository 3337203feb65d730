proves: One name in two namespaces is two services.
covers: [names]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Service bank/reviews: {labels: {solo.io/service-scope: global}}
    - Pods bank/reviews: {count: 1, account: ledger}
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls reviews.bank.mesh.internal: west
