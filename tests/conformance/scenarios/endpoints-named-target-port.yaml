proves: A named target port is found by each cluster's own Pods.
covers: [global services, endpoints]
clusters:
  west:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        ports: [{port: 80, targetPort: web}]
    - Pods shop/reviews: {count: 1, ports: [{name: web, containerPort: 9999}]}
  east:
    - Service shop/reviews:
        labels: {solo.io/service-scope: global}
        ports: [{port: 80, targetPort: web}]
    - Pods shop/reviews: {count: 1, ready: 0, ports: [{name: web, containerPort: 7777}]}
links: [east -> west, west -> east]
ask:
  east calls reviews.shop.mesh.internal: west
  west calls reviews.shop.mesh.internal: west
