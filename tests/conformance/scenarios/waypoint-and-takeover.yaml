proves: A taken-over name without local endpoints goes through the local waypoint, as with them.
covers: [waypoints, D30, takeover, fault waypoint and takeover, istio 57710]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - Namespace shop: {labels: {istio.io/use-waypoint: wp}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global, solo.io/service-takeover: "true"}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
links: [east -> west]
ask: {east calls reviews.shop.svc.cluster.local: east by waypoint wp}
then:
  - step: no local endpoints
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.svc.cluster.local: east by waypoint wp}
  - step: the local Service loses its waypoint
    change:
      east:
        - Service shop/reviews: {labels: {solo.io/service-scope: global-only, istio.io/use-waypoint: none}}
    ask: {east calls reviews.shop.svc.cluster.local: west}
