start:
  near:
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
        capacity: 2 in flat
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  far:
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
        capacity: 2 in far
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
        - 2 in far, through 198.51.100.20:15008
        - autogenflat.near.shop.reviews-0.e9c3e9e547a4
        - autogenflat.near.shop.reviews-1.71cef948d6c0
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in far, through 198.51.100.20:15008
        - autogenflat.near.shop.reviews-0.e9c3e9e547a4
        - autogenflat.near.shop.reviews-1.71cef948d6c0
        - reviews-0
        - reviews-1
    ways:
    - NetworkGateway/far/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in flat
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
our own network is empty:
  near:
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
        - 2 in far, through 198.51.100.20:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in far, through 198.51.100.20:15008
    ways:
    - NetworkGateway/far/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
the neighbour is back:
  near:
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
        capacity: 1 in flat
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
        - 2 in far, through 198.51.100.20:15008
        - autogenflat.near.shop.reviews-0.e9c3e9e547a4
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in far, through 198.51.100.20:15008
        - autogenflat.near.shop.reviews-0.e9c3e9e547a4
    ways:
    - NetworkGateway/far/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
