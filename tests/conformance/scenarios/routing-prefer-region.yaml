proves: PreferRegion takes the caller's region, in whatever cluster.
covers: [routing, D26, PreferRegion]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: PreferRegion}
    - Pods shop/reviews in us/us-1: 1
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: PreferRegion}
    - Pods shop/reviews in eu/eu-1: 1
links: [east -> west]
ask:
  east at us/us-7 calls reviews.shop.mesh.internal: west
  east at eu/eu-7 calls reviews.shop.mesh.internal: east
  east at ap/ap-1 calls reviews.shop.mesh.internal: east 1/2, west 1/2
