proves: A ServiceEntry of another namespace that calls itself like a global name takes requests of its own namespace only.
covers: [names, D23, D25]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east:
    - ServiceEntry other/mine:
        hosts: [reviews.shop.mesh.internal]
        ports: [{number: 80, name: http, protocol: HTTP}]
        resolution: STATIC
        endpoints: [{address: 192.0.2.66}]
links: [east -> west]
ask:
  east in bank calls reviews.shop.mesh.internal: west
  east in shop calls reviews.shop.mesh.internal: west
  east in other calls reviews.shop.mesh.internal: east
then:
  - step: nobody shares the name any more
    change: {west: [Service shop/reviews: {}]}
    ask:
      east in bank calls reviews.shop.mesh.internal: east
