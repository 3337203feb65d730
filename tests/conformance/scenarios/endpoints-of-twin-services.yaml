proves: Services that select the same Pods, as a headless twin does, each lead to the near Pods and fail over.
covers: [names, routing, D23, failover]
clusters:
  west:
    - Service shop/db: {labels: {solo.io/service-scope: global}, ports: [5432]}
    - Service shop/db-nodes: {labels: {solo.io/service-scope: global}, selector: {app: db}, clusterIP: None, ports: [7000]}
    - Pods shop/db: 2
  east:
    - Service shop/db: {labels: {solo.io/service-scope: global}, ports: [5432]}
    - Service shop/db-nodes: {labels: {solo.io/service-scope: global}, selector: {app: db}, clusterIP: None, ports: [7000]}
    - Pods shop/db: 1
links: [east -> west, west -> east]
ask: &home
  east calls db.shop.mesh.internal:5432: east
  east calls db-nodes.shop.mesh.internal:7000: east
  west calls db-nodes.shop.mesh.internal:7000: west
then:
  - step: east's fail
    change: {east: [Pods shop/db: {count: 1, ready: 0}]}
    ask:
      east calls db.shop.mesh.internal:5432: west
      east calls db-nodes.shop.mesh.internal:7000: west
  - step: both are well again
    change: {east: [Pods shop/db: 3]}
    ask: *home
