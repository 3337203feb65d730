proves: A headless Service is global with an address of its own; its ordinary name keeps resolving to Pods.
covers: [global services, names]
clusters:
  west:
    - Service shop/db: {labels: {solo.io/service-scope: global}, clusterIP: None}
    - Pods shop/db: 2
  east: []
links: [east -> west]
ask:
  east calls db.shop.mesh.internal: west
  west calls db.shop.mesh.internal: west
