proves: A cluster with neither Service nor Namespace reaches a global name.
covers: [global services, names, istio 57395, istio 60888]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews in us/us-1: 2
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  west calls reviews.shop.mesh.internal: west
  east calls reviews.shop.svc.cluster.local: "error: the name does not resolve"
  east calls reviews.shop.mesh.internal:81: "error: no healthy endpoint"
then:
  - step: nobody is left
    change: {west: [Pods shop/reviews in us/us-1: 0]}
    ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
  - step: they are back
    change: {west: [Pods shop/reviews in us/us-1: 1]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: the Service goes
    change: {west: [Gone Service shop/reviews]}
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
