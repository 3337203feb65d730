start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-1
        - reviews-10
        - reviews-11
        - reviews-12
        - reviews-13
        - reviews-14
        - reviews-15
        - reviews-16
        - reviews-17
        - reviews-18
        - reviews-19
        - reviews-2
        - reviews-3
        - reviews-4
        - reviews-5
        - reviews-6
        - reviews-7
        - reviews-8
        - reviews-9
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-1
        - reviews-10
        - reviews-11
        - reviews-12
        - reviews-13
        - reviews-14
        - reviews-15
        - reviews-16
        - reviews-17
        - reviews-18
        - reviews-19
        - reviews-2
        - reviews-3
        - reviews-4
        - reviews-5
        - reviews-6
        - reviews-7
        - reviews-8
        - reviews-9
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 20 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  north:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in north
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in north, through 198.51.100.20:15008
        - 20 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
west is stale: {}
north fails:
  north:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
    told:
      Service/shop/reviews:
      - no running Pod matches the selector app=reviews
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 20 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
north is back:
  north:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in north
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in north, through 198.51.100.20:15008
        - 20 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
both are stale: {}
