proves: On one network a taken-over name reaches the peer's Pods as well, and ports that a Pod maps itself.
covers: [global services, networks, D23, D31]
clusters:
  west:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global}, ports: [{port: 80, name: web, targetPort: http}]}
      - Pods shop/reviews: {count: 1, ports: [{name: http, containerPort: 9080, protocol: TCP}]}
  east:
    network: flat
    objects:
      - Service shop/reviews: {labels: {solo.io/service-takeover: "true"}}
      - Pods shop/reviews: 1
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls reviews.shop.svc.cluster.local: east 1/2, west 1/2
then:
  - step: the label goes
    change: {east: [Service shop/reviews]}
    ask: {east calls reviews.shop.svc.cluster.local: east}
