start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - bare, outside ambient
        - vm for 3
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - bare, outside ambient
        - vm for 3
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 4 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        - spiffe://cluster.local/ns/shop/sa/reviews-vm
    told:
      Service/shop/reviews:
      - 'the machines behind WorkloadEntry bare run no ztunnel: other clusters do not reach them'
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        - spiffe://cluster.local/ns/shop/sa/reviews-vm
        endpoints:
        - 4 in west, through 198.51.100.10:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
east's own are gone:
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        - spiffe://cluster.local/ns/shop/sa/reviews-vm
        endpoints:
        - 4 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
only the machines are left in west:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - bare, outside ambient
        - vm for 3
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - bare, outside ambient
        - vm for 3
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 3 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews-vm
    told:
      Service/shop/reviews:
      - 'the machines behind WorkloadEntry bare run no ztunnel: other clusters do not reach them'
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews-vm
        endpoints:
        - 3 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
and the one that could be reached goes:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - bare, outside ambient
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - bare, outside ambient
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
    told:
      Service/shop/reviews:
      - 'the machines behind WorkloadEntry bare run no ztunnel: other clusters do not reach them'
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
    told:
      Service/shop/reviews:
      - no running Pod matches the selector app=reviews
