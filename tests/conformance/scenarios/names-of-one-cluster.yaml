proves: The name of one cluster leads only there, also when that cluster has no Pod left or is drained.
covers: [names]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        annotations: {peering.peerd.io/cluster-names: "true"}
    - Pods shop/reviews: 2
  east:
    - Namespace shop: {annotations: {peering.peerd.io/cluster-names: "true"}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  north:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links:
  - east -> west: {annotations: {solo.io/draining-weight: "100"}}
  - east -> north
  - west -> east
ask:
  east calls west.reviews.shop.mesh.internal: west
  east calls east.reviews.shop.mesh.internal: east
  west calls east.reviews.shop.mesh.internal: east
  # North's Service does not ask for the name.
  east calls north.reviews.shop.mesh.internal: "error: the name does not resolve"
then:
  - step: west's Pods are gone
    change: {west: [Pods shop/reviews: 0]}
    ask:
      east calls west.reviews.shop.mesh.internal: "error: no healthy endpoint"
      west calls west.reviews.shop.mesh.internal: "error: no healthy endpoint"
      west calls reviews.shop.mesh.internal: east
