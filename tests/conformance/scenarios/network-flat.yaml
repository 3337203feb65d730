proves: On one network each Pod of a peer is an endpoint of its own, reached at its address without any gateway.
covers: [networks, D31, istio 42137, fault stale entries]
clusters:
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews in us/us-1: {count: 3, ready: 2}
      - Pods shop/ordinary: 1
      - Service shop/ordinary
  east:
    network: flat
    objects: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
then:
  - step: one Pod is replaced by two, and all are gone in the end
    change: {west: [Pods shop/reviews in us/us-1: 4]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: nobody is left
    change: {west: [Pods shop/reviews in us/us-1: 0]}
    ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
