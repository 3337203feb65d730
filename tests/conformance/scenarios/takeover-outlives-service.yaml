proves: A taken-over name survives its Service, on an address of its own, until no peer has the name or the label goes.
covers: [global services, names, D23]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 2
  east:
    - Service shop/reviews: {labels: {solo.io/service-takeover: "true"}}
    - Pods shop/reviews: 1
links: [east -> west]
ask: {east calls reviews.shop.svc.cluster.local: east}
then:
  - step: the local Service is deleted
    change: {east: [Gone Service shop/reviews]}
    ask:
      east calls reviews.shop.svc.cluster.local: west
      east calls reviews.shop.mesh.internal: west
  - step: the peer is out of touch
    peers: {east -> west: stale}
    ask: {east calls reviews.shop.svc.cluster.local: west}
  - step: the Service is back without the label
    peers: {east -> west: fresh}
    change: {east: [Service shop/reviews]}
    ask: {east calls reviews.shop.svc.cluster.local: east}
  - step: and deleted again
    change: {east: [Gone Service shop/reviews]}
    ask: {east calls reviews.shop.svc.cluster.local: "error: the name does not resolve"}
  - step: it asks once more, and is deleted
    change: {east: [Service shop/reviews: {labels: {istio.io/global: "true"}}]}
  - step: deleted
    change: {east: [Gone Service shop/reviews]}
    ask: {east calls reviews.shop.svc.cluster.local: west}
  - step: no peer has the name
    change: {west: [Service shop/reviews]}
    ask: {east calls reviews.shop.svc.cluster.local: "error: the name does not resolve"}
  - step: the peer has it again
    change: {west: [Service shop/reviews: {labels: {solo.io/service-scope: global}}]}
    ask: {east calls reviews.shop.svc.cluster.local: "error: the name does not resolve"}
