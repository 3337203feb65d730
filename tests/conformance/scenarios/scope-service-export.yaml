proves: A ServiceExport makes a Service global, and adds a name that leads only to clusters with a ServiceExport.
covers: [global services, scope, names]
clusters:
  west:
    - Service shop/reviews: {}
    - ServiceExport shop/reviews: {}
    - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  south: []
links: [south -> west, south -> east, east -> west]
ask:
  west calls reviews.shop.svc.clusterset.local: west
  east calls reviews.shop.mesh.internal: east
  east calls reviews.shop.svc.clusterset.local: west
  south calls reviews.shop.svc.clusterset.local: west
then:
  - step: east exports it in the same way
    change: {east: [ServiceExport shop/reviews: {}]}
    ask:
      east calls reviews.shop.svc.clusterset.local: east
  - step: a label on the Service wins
    change: {west: [Service shop/reviews: {labels: {solo.io/service-scope: cluster}}]}
    ask:
      south calls reviews.shop.svc.clusterset.local: east
      south calls reviews.shop.mesh.internal: east
  - step: east keeps the label alone
    change: {east: [Gone ServiceExport shop/reviews]}
    ask:
      south calls reviews.shop.mesh.internal: east
      south calls reviews.shop.svc.clusterset.local: "error: the name does not resolve"
