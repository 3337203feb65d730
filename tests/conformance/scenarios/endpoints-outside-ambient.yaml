proves: Pods outside ambient answer at home, add nothing elsewhere, and are told on the Service.
covers: [global services, D27, endpoints]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Pods shop/reviews in us/us-1: {count: 5, outside: true, account: nobody}
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  west calls reviews.shop.mesh.internal: west
then:
  - step: none is left in the mesh
    change: {west: [Pods shop/reviews: 0]}
    ask:
      east calls reviews.shop.mesh.internal: "error: no healthy endpoint"
      west calls reviews.shop.mesh.internal: west
  - step: they join the mesh
    change: {west: [Pods shop/reviews in us/us-1: {count: 5, account: nobody}]}
    ask: {east calls reviews.shop.mesh.internal: west}
