proves: A waypoint for workloads does not stand before services.
covers: [waypoints, istio 58064]
clusters:
  west:
    - Namespace shop: {labels: {istio.io/use-waypoint: wp}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Waypoint shop/wp: 1
    - Gateway shop/wp:
        labels: {istio.io/waypoint-for: workload}
        gatewayClassName: istio-waypoint
        listeners: [{name: mesh, port: 15008, protocol: HBONE}]
        status: {addresses: [{type: Hostname, value: wp.shop.svc.cluster.local}]}
  east: []
links: [east -> west]
ask:
  west calls reviews.shop.mesh.internal: west
  east calls reviews.shop.mesh.internal: west
