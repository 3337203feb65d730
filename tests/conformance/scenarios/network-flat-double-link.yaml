proves: On one network, too, two Gateways to one cluster count once, and its Pods are there once.
covers: [networks, topologies, D31, fault double istio-remote]
clusters:
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}}
      - Pods shop/reviews: 2
  east: {network: flat, objects: []}
links: [east -> west, east -> west as again]
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: one of them goes
    unlink: [east -> west]
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: and the other
    unlink: [east -> west as again]
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
