proves: PreferClose takes the own network first, elsewhere the region and then the zone.
covers: [routing, D26, PreferClose, istio 60835]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferClose}
    - Pods shop/reviews in eu/eu-1: 1
    - Pods shop/reviews in eu/eu-2: 1
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferClose}
    - Pods shop/reviews in us/us-1: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferClose}
    - Pods shop/reviews in us/us-9: 1
links: [east -> west, east -> north]
ask:
  east at eu/eu-1 calls reviews.shop.mesh.internal: east
then:
  - step: the own network has none
    change: {east: [Pods shop/reviews in us/us-9: 0]}
    ask:
      east at eu/eu-1 calls reviews.shop.mesh.internal: west
      east at us/us-2 calls reviews.shop.mesh.internal: north
      east at ap/ap-1 calls reviews.shop.mesh.internal: north 1/3, west 2/3
