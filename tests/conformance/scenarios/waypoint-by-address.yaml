proves: The identity of a waypoint that its Gateway names by IP is exported as well.
covers: [waypoints, istio 61609, identity]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global, istio.io/use-waypoint: wp}}
    - Pods shop/reviews: 1
    - Service shop/wp: {clusterIP: 10.96.200.1, ports: [15008]}
    - Pods shop/wp: 1
    - Gateway shop/wp:
        gatewayClassName: istio-waypoint
        listeners: [{name: mesh, port: 15008, protocol: HBONE}]
        status: {addresses: [{type: IPAddress, value: 10.96.200.1}]}
  east: []
links: [east -> west]
ask:
  west calls reviews.shop.mesh.internal: west by waypoint wp
  east calls reviews.shop.mesh.internal: west by waypoint wp
