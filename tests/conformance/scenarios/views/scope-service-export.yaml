start:
  west:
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
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal, reviews.shop.svc.clusterset.local
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west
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
        - 1 in west, through 198.51.100.10:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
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
  south:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - 1 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
east exports it in the same way:
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
        - reviews-0
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
        - reviews-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal, reviews.shop.svc.clusterset.local
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  south:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - 1 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - 1 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
a label on the Service wins:
  west:
    services:
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
    told:
      ServiceExport/shop/reviews:
      - the Service has the label solo.io/service-scope=cluster or istio.io/global=false, which wins
  east:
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
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal, reviews.shop.svc.clusterset.local
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  south:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
      shop/reviews.shop.svc.clusterset.local:
        addresses: 240.123.205.61, fdf0:6d65:7368:0:2783:b470:3b4e:6a77
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
east keeps the label alone:
  east:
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
  south:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in east, through 198.51.100.20:15008
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
