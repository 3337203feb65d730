start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in east, through 198.51.100.20:15008
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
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
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0, not ready
        - reviews-1, not ready
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0, not ready
        - reviews-1, not ready
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
west's Pods are not ready, and its Service does not publish them:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in east, through 198.51.100.20:15008
        - reviews-0, not ready
        - reviews-1, not ready
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0, not ready
        - reviews-1, not ready
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
    told:
      Service/shop/reviews:
      - none of its Pods is ready
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - reviews-0, not ready
        - reviews-1, not ready
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - reviews-0, not ready
        - reviews-1, not ready
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
they are ready again:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in east, through 198.51.100.20:15008
        - reviews-0
        - reviews-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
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
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0, not ready
        - reviews-1, not ready
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0, not ready
        - reviews-1, not ready
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
east's Pods are gone:
  west:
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
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: failover network, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
they are back, ready, and callers stay on their node:
  west:
    services:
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
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: strict node, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        prefers: strict node, unready too
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - reviews-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
