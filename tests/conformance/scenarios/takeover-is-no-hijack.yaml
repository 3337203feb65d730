proves: What a peer wishes changes no ordinary name of ours.
covers: [global services, D23, takeover]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/reviews: 1
    - Service shop/ledger: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/ledger: 1
  east:
    - Service shop/reviews: {}
    - Pods shop/reviews: {count: 1, ready: 0}
links: [east -> west]
ask:
  east calls reviews.shop.svc.cluster.local: "error: no healthy endpoint"
  east calls ledger.shop.svc.cluster.local: "error: the name does not resolve"
  east calls ledger.shop.mesh.internal: west
