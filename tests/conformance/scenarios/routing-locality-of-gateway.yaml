proves: Labels of the istio-remote Gateway give a peer's endpoints the place they do not have themselves.
covers: [routing, D27, locality of a peer]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: PreferRegion}
    - Pods shop/reviews: 1
    - Pods shop/reviews in ap/ap-1: 1
  north:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: PreferRegion}
    - Pods shop/reviews: 2
  east: []
links:
  - east -> west: {labels: {topology.kubernetes.io/region: eu, topology.kubernetes.io/zone: eu-1}}
  - east -> north: {labels: {topology.kubernetes.io/region: us}}
ask:
  east at eu/eu-9 calls reviews.shop.mesh.internal: west
  east at us/us-9 calls reviews.shop.mesh.internal: north
  east at ap/ap-1 calls reviews.shop.mesh.internal: west
