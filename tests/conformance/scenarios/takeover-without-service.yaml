proves: A Namespace that asks for takeover gets the ordinary name of a Service it never had.
covers: [global services, names, D23, takeover]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Namespace shop: {labels: {solo.io/service-takeover: "true"}}
links: [east -> west]
ask:
  east calls reviews.shop.svc.cluster.local: west
  east calls reviews.shop.mesh.internal: west
then:
  - step: a Service of that name is made, and does not ask
    change:
      east:
        - Service shop/reviews: {labels: {solo.io/service-takeover: "false"}}
        - Pods shop/reviews: 1
    ask: {east calls reviews.shop.svc.cluster.local: east}
