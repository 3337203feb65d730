proves: Each locality of a peer is an endpoint of its own with its own weight.
covers: [routing, D27, istio 56355, endpoints]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews in us/us-1: 1
    - Pods shop/reviews in us/us-2: 3
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
    - Pods shop/reviews in eu/eu-1: 4
links: [east -> west]
ask: {east at eu/eu-1 calls reviews.shop.mesh.internal: "east 1/2, west 1/2"}
