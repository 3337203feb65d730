start:
  west:
    services:
      shop/ordinary.shop.svc.cluster.local:
        addresses: 10.96.37.184
        ports: 80 to 8080
        endpoints:
        - ordinary-0
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1, not ready
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1, not ready
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in flat us/us-1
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
        - autogenflat.west.shop.reviews-us-1-0.249ea2444446, us/us-1
        - autogenflat.west.shop.reviews-us-1-1.7bbdf43126dd, us/us-1
        - autogenflat.west.shop.reviews-us-1-2.7e8598a090e6, us/us-1, not ready
    ways:
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
one Pod is replaced by two, and all are gone in the end:
  west:
    services:
      shop/ordinary.shop.svc.cluster.local:
        addresses: 10.96.37.184
        ports: 80 to 8080
        endpoints:
        - ordinary-0
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1
        - reviews-us-1-3, us/us-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1
        - reviews-us-1-3, us/us-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 4 in flat us/us-1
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
        - autogenflat.west.shop.reviews-us-1-0.249ea2444446, us/us-1
        - autogenflat.west.shop.reviews-us-1-1.7bbdf43126dd, us/us-1
        - autogenflat.west.shop.reviews-us-1-2.7e8598a090e6, us/us-1
        - autogenflat.west.shop.reviews-us-1-3.958174576ceb, us/us-1
    ways:
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
nobody is left:
  west:
    services:
      shop/ordinary.shop.svc.cluster.local:
        addresses: 10.96.37.184
        ports: 80 to 8080
        endpoints:
        - ordinary-0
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
    - NetworkGateway/flat/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
