proves: Spokes see the hub and not each other; nothing is passed on.
covers: [topologies]
clusters:
  hub:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  north:
    - Service shop/northern: {labels: {solo.io/service-scope: global}}
    - Pods shop/northern: 1
  south:
    - Service shop/southern: {labels: {solo.io/service-scope: global}}
    - Pods shop/southern: 1
links: [hub -> north, hub -> south, north -> hub, south -> hub]
ask:
  north calls reviews.shop.mesh.internal: hub
  south calls reviews.shop.mesh.internal: hub
  hub calls northern.shop.mesh.internal: north
  hub calls southern.shop.mesh.internal: south
  north calls southern.shop.mesh.internal: "error: the name does not resolve"
