proves: A peer without load balancer is reached on the node port of every node it has.
covers: [networks, D15, endpoints, fault node port]
clusters:
  west:
    - Node n1: {status: {addresses: [{type: InternalIP, address: 192.0.2.11}]}}
    - Node n2: {status: {addresses: [{type: InternalIP, address: 192.0.2.12}]}}
    - Gateway istio-eastwest/eastwest:
        annotations: {peering.solo.io/data-plane-service-type: NodePort}
        gatewayClassName: istio-eastwest
        listeners: [{name: mesh, port: 15008, protocol: HBONE}]
    - Service istio-eastwest/eastwest:
        labels: {gateway.networking.k8s.io/gateway-name: eastwest}
        type: NodePort
        ports: [{port: 15008, nodePort: 31508}]
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 4
  east: []
links:
  - east -> west: {annotations: {peering.solo.io/preferred-data-plane-service-type: nodeport}}
ask: {east calls reviews.shop.mesh.internal: west}
then:
  - step: a node goes
    change: {west: [Gone Node n2]}
    ask: {east calls reviews.shop.mesh.internal: west}
