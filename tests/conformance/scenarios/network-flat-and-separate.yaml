proves: One cluster has a peer on its own network and one behind a gateway; own network first, the other when it is empty.
covers: [routing, networks, D31, D26]
clusters:
  near:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 2
  far:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
      - Pods shop/reviews: 2
links: [east -> near, east -> far]
ask:
  east calls reviews.shop.mesh.internal: east 1/2, near 1/2
  east calls reviews.shop.svc.cluster.local: east 1/2, near 1/2
then:
  - step: our own network is empty
    change: {east: [Pods shop/reviews: 0], near: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: far, east calls reviews.shop.svc.cluster.local: far}
  - step: the neighbour is back
    change: {near: [Pods shop/reviews: 1]}
    ask: {east calls reviews.shop.mesh.internal: near, east calls reviews.shop.svc.cluster.local: near}
