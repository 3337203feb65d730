proves: The annotation of our own Gateway lets a peer's wish count, save where our Service opted out.
covers: [global services, D23, takeover]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}, ports: [{name: http, port: 80, targetPort: 8080}]}
    - Pods shop/reviews: 1
    - Service shop/ledger: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/ledger: 1
    - Service shop/plain: {labels: {solo.io/service-scope: global}}
    - Pods shop/plain: 1
  east:
    - Service shop/ledger: {labels: {solo.io/service-scope: cluster}}
links:
  - east -> west: {annotations: {peering.peerd.io/allow-takeover: "true"}}
ask:
  east calls reviews.shop.svc.cluster.local: west
  east calls ledger.shop.svc.cluster.local: "error: no healthy endpoint"
  east calls plain.shop.svc.cluster.local: "error: the name does not resolve"
