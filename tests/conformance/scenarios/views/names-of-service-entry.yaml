start:
  west:
    services:
      shop/legacy.example.org:
        addresses: 240.240.182.237, 2001:2::b179:4362:af2:7ad
        ports: 80 to 8080
        endpoints:
        - legacy-0
        - vm-1
      shop/legacy.shop.mesh.internal:
        addresses: 240.119.21.174, fdf0:6d65:7368:0:5565:9941:bd57:ae5e
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - legacy-0
        - vm-1
    exports:
      shop/legacy:
        names: legacy.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/legacy
    told:
      WorkloadEntry/shop/vm-1:
      - has no effect on this object
  east:
    services:
      shop/legacy.shop.mesh.internal:
        addresses: 240.119.21.174, fdf0:6d65:7368:0:5565:9941:bd57:ae5e
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/legacy
        endpoints:
        - 2 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
the label goes:
  west:
    services:
      shop/legacy.example.org:
        addresses: 240.240.182.237, 2001:2::b179:4362:af2:7ad
        ports: 80 to 8080
        endpoints:
        - legacy-0
        - vm-1
    told:
      WorkloadEntry/shop/vm-1:
      - has no effect on this object
  east:
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
an entry without endpoints cannot be global:
  west:
    services:
      shop/legacy.example.org:
        ports: 80 to 80
        prefers: passthrough , unready too
    told:
      ServiceEntry/shop/legacy:
      - NONE has no endpoints to share
      WorkloadEntry/shop/vm-1:
      - has no effect on this object
