start:
  west:
    services:
      shop/east.reviews.shop.mesh.internal:
        addresses: 240.96.199.8, fdf0:6d65:7368:0:53fc:6108:7443:844e
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-1
      shop/west.reviews.shop.mesh.internal:
        addresses: 240.106.56.13, fdf0:6d65:7368:0:8c3d:5299:a0b2:5bb3
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-1
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/east.reviews.shop.mesh.internal:
        addresses: 240.96.199.8, fdf0:6d65:7368:0:53fc:6108:7443:844e
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in north, through 198.51.100.30:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
      shop/west.reviews.shop.mesh.internal:
        addresses: 240.106.56.13, fdf0:6d65:7368:0:8c3d:5299:a0b2:5bb3
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/north/198.51.100.30/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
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
  north:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in north
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
west's Pods are gone:
  west:
    services:
      shop/east.reviews.shop.mesh.internal:
        addresses: 240.96.199.8, fdf0:6d65:7368:0:53fc:6108:7443:844e
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
      shop/west.reviews.shop.mesh.internal:
        addresses: 240.106.56.13, fdf0:6d65:7368:0:8c3d:5299:a0b2:5bb3
        ports: 80 to 8080
        prefers: failover network
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
  east:
    services:
      shop/east.reviews.shop.mesh.internal:
        addresses: 240.96.199.8, fdf0:6d65:7368:0:53fc:6108:7443:844e
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in north, through 198.51.100.30:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
      shop/west.reviews.shop.mesh.internal:
        addresses: 240.106.56.13, fdf0:6d65:7368:0:8c3d:5299:a0b2:5bb3
        ports: 80 to 8080
        prefers: failover network
    ways:
    - NetworkGateway/north/198.51.100.30/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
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
