proves: UDP ports stay at home, TCP ports are exported.
covers: [global services]
clusters:
  west:
    - Service shop/dns:
        labels: {solo.io/service-scope: global}
        ports: [{port: 53, protocol: UDP, name: dns}, {port: 853, protocol: TCP, name: dns-tls}]
    - Pods shop/dns: 1
  east: []
links: [east -> west]
ask:
  east calls dns.shop.mesh.internal:853: west
  east calls dns.shop.mesh.internal:53: "error: no healthy endpoint"
