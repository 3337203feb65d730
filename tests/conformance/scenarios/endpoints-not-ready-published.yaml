proves: A Service that publishes unready Pods does so under all its names and for all clusters, and ranks as it did.
covers: [global services, routing, D26]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global, solo.io/service-takeover: "true"}
        publishNotReadyAddresses: true
    - Pods shop/reviews: {count: 2, ready: 0}
links: [east -> west, west -> east]
ask:
  # Its owner wants unready Pods to be found; those of its own network come first.
  east calls reviews.shop.mesh.internal: east
  east calls reviews.shop.svc.cluster.local: east
  west calls reviews.shop.mesh.internal: west
then:
  - step: west's Pods are not ready, and its Service does not publish them
    change: {west: [Pods shop/reviews: {count: 2, ready: 0}]}
    ask:
      west calls reviews.shop.mesh.internal: east
  - step: they are ready again
    change: {west: [Pods shop/reviews: 2]}
  - step: east's Pods are gone
    change: {east: [Pods shop/reviews: 0]}
    ask:
      east calls reviews.shop.mesh.internal: west
      east calls reviews.shop.svc.cluster.local: west
  - step: they are back, ready, and callers stay on their node
    change:
      east:
        - Service shop/reviews:
            labels: {solo.io/service-scope: global, solo.io/service-takeover: "true"}
            publishNotReadyAddresses: true
            internalTrafficPolicy: Local
        - Pods shop/reviews: {count: 1, node: east-1}
    ask:
      east on east-1 calls reviews.shop.mesh.internal: east
      east on east-2 calls reviews.shop.mesh.internal: "error: no healthy endpoint"
      east on east-2 calls reviews.shop.svc.cluster.local: "error: no healthy endpoint"
