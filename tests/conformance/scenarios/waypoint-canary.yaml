proves: Two waypoints share the requests of the global name as those of the ordinary one.
covers: [waypoints, istio 60801]
clusters:
  west:
    - Service shop/reviews:
        labels:
          solo.io/service-scope: global
          istio.io/use-waypoint: wp
          istio.io/use-waypoint-canary: next
        annotations: {istio.io/use-waypoint-canary-weight: "25"}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
    - Waypoint shop/next: 1
  east: []
links: [east -> west]
ask:
  west calls reviews.shop.mesh.internal: west by waypoint next 1/4, west by waypoint wp 3/4
