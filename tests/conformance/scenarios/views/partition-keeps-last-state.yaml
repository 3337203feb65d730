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
        capacity: 2 in west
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
        - 2 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
the line is cut, and west scales meanwhile:
  west:
    services:
      shop/new.shop.mesh.internal:
        addresses: 240.110.3.194, fdf0:6d65:7368:0:b14c:b915:7bb9:4b6
        ports: 80 to 8080
        prefers: failover network
      shop/new.shop.svc.cluster.local:
        addresses: 10.96.14.74
        ports: 80 to 8080
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-1
        - reviews-2
        - reviews-3
        - reviews-4
        - reviews-5
        - reviews-6
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-1
        - reviews-2
        - reviews-3
        - reviews-4
        - reviews-5
        - reviews-6
    exports:
      shop/new:
        names: new.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 7 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
    told:
      Service/shop/new:
      - no running Pod matches the selector app=new
it is stale, and nobody else has it: {}
it is back:
  east:
    services:
      shop/new.shop.mesh.internal:
        addresses: 240.110.3.194, fdf0:6d65:7368:0:b14c:b915:7bb9:4b6
        ports: 80 to 8080
        prefers: failover network
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 7 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
