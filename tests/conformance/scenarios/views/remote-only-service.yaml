start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west us/us-1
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
        - 2 in west, through 198.51.100.10:15008, us/us-1
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
nobody is left:
  west:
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
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
they are back:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west us/us-1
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
        - 1 in west, through 198.51.100.10:15008, us/us-1
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
the Service goes:
  west: {}
  east:
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
