proves: Any spreads over clusters by the number of their endpoints.
covers: [routing, D26, Any]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews: 3
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews: 2
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: "east 2/5, west 3/5"}
