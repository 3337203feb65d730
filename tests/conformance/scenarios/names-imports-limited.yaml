proves: A Gateway may limit what is taken in to some namespaces.
covers: [global services, D23, istio 61713]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Service bank/ledger: {labels: {solo.io/service-scope: global}}
    - Pods bank/ledger: 1
  east: []
links:
  - east -> west: {annotations: {peering.peerd.io/import-namespaces: "shop, front"}}
ask:
  east calls reviews.shop.mesh.internal: west
  east calls ledger.bank.mesh.internal: "error: the name does not resolve"
