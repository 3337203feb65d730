proves: A cluster that moves to our network is reached Pod by Pod from then on, and by its gateway after it left.
covers: [networks, D15, D31]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east: []
links:
  - east -> west: {network: ""}
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: it is on our network
    change: {west: [Namespace /istio-system: {labels: {topology.istio.io/network: east}}]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: it has one of its own again
    change: {west: [Namespace /istio-system: {labels: {topology.istio.io/network: far}}]}
    ask: {east calls reviews.shop.mesh.internal: west}
