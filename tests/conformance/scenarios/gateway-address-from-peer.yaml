proves: Without an HBONE listener the way in is the one the peer names, account included.
covers: [networks, D15, D17]
clusters:
  west:
    - Gateway istio-eastwest/ew:
        gatewayClassName: istio-eastwest
        listeners: [{name: mesh, port: 15009, protocol: HBONE}]
        status: {addresses: [{type: IPAddress, value: 203.0.113.9}]}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
  east: []
links:
  - east -> west: {hbone: false, annotations: {gateway.istio.io/service-account: ""}}
ask: {east calls reviews.shop.mesh.internal: west}
