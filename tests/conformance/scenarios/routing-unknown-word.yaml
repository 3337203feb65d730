proves: A distribution nobody knows is told, and the own network is preferred.
covers: [routing, D26]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: PreferMoon}
    - Pods shop/reviews: 1
  east: []
links: [east -> west]
ask: {east calls reviews.shop.mesh.internal: west}
