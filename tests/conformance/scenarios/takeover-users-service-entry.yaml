proves: A ServiceEntry that the user wrote for the name stays what it is.
covers: [global services, D23, takeover]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/reviews: 1
  east:
    - Namespace shop: {labels: {solo.io/service-takeover: "true"}}
    - ServiceEntry shop/mine:
        hosts: [reviews.shop.mesh.internal]
        addresses: [192.0.2.7]
        location: MESH_INTERNAL
        resolution: STATIC
        ports: [{number: 80, name: http, protocol: HTTP}]
        endpoints: [{address: 192.0.2.8}]
    - ServiceEntry shop/mine-too:
        hosts: [reviews.shop.svc.cluster.local]
        addresses: [192.0.2.9]
        location: MESH_INTERNAL
        resolution: STATIC
        ports: [{number: 80, name: http, protocol: HTTP}]
        endpoints: [{address: 192.0.2.10}]
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: east
  east calls reviews.shop.svc.cluster.local: east
