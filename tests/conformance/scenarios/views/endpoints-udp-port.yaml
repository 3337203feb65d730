start:
  west:
    services:
      shop/dns.shop.mesh.internal:
        addresses: 240.125.110.197, fdf0:6d65:7368:0:c84c:e102:8783:4751
        ports: 853 to 853
        prefers: failover network
        endpoints:
        - dns-0
      shop/dns.shop.svc.cluster.local:
        addresses: 10.96.14.45
        ports: 53 to 53, 853 to 853
        endpoints:
        - dns-0
    exports:
      shop/dns:
        names: dns.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '853'
        capacity: 1 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/dns
    told:
      Service/shop/dns:
      - '53/UDP can be called only in this cluster: only TCP crosses clusters'
  east:
    services:
      shop/dns.shop.mesh.internal:
        addresses: 240.125.110.197, fdf0:6d65:7368:0:c84c:e102:8783:4751
        ports: 853 to 853
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/dns
        endpoints:
        - 1 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
