proves: On one network a silent peer's Pods stay until it expires, and are what they are once it is back.
covers: [networks, partition, D21, D31, fault stale entries]
clusters:
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 2
  east: {network: flat, objects: []}
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: west is stale
    peers: {east -> west: stale}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: west is expired
    peers: {east -> west: expired}
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
  - step: west is back, with one Pod
    change: {west: [Pods shop/reviews: 1]}
    peers: {east -> west: fresh}
    ask: {east calls reviews.shop.mesh.internal: west}
