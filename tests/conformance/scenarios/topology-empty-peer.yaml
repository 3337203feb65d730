proves: A peer that exports nothing adds only its gateways.
covers: [topologies]
clusters:
  west:
    - Service shop/private: {}
    - Pods shop/private: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links: []
ask: {east calls reviews.shop.mesh.internal: east}
then:
  - step: linked
    link: [east -> west]
    ask: {east calls reviews.shop.mesh.internal: east}
