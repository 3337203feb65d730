proves: Without the link nothing of the peer is left, and linking again restores it.
covers: [topologies, fault stale entries]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: unlinked
    unlink: [east -> west]
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
  - step: linked again
    link: [east -> west]
    ask: {east calls reviews.shop.mesh.internal: west}
