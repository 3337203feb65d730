proves: Each Pod of a headless Service has a name that leads only to it, through a gateway and in one network.
covers: [names]
clusters:
  west:
    - Service data/db: {clusterIP: None, labels: {solo.io/service-scope: global}}
    - Pods data/db: {count: 2, ready: 1, subdomain: db}
  east:
    - Service data/db: {clusterIP: None, labels: {solo.io/service-scope: global}}
    - Pods data/db: {count: 1, subdomain: db}
  near: {network: west}
links: [east -> west, near -> west]
ask:
  east calls db-0.west.db.data.mesh.internal: west
  near calls db-0.west.db.data.mesh.internal: west
  west calls db-0.west.db.data.mesh.internal: west
  east calls db-0.east.db.data.mesh.internal: east
  east calls db-1.west.db.data.mesh.internal: "error: no healthy endpoint"
  near calls db-1.west.db.data.mesh.internal: "error: no healthy endpoint"
  west calls db-1.west.db.data.mesh.internal: "error: no healthy endpoint"
then:
  - step: the Service publishes Pods that are not ready
    change:
      west:
        - Service data/db: {clusterIP: None, labels: {solo.io/service-scope: global}, publishNotReadyAddresses: true}
    ask:
      east calls db-1.west.db.data.mesh.internal: west
      near calls db-1.west.db.data.mesh.internal: west
      west calls db-1.west.db.data.mesh.internal: west
