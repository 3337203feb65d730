proves: A new address of a peer is used at once; nobody has to restart.
covers: [networks, fault address kept]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: the load balancer moved
    link: [east -> west: {addresses: [203.0.113.77]}]
    ask: {east calls reviews.shop.mesh.internal: west}
