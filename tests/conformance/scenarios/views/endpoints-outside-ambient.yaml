start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
        - reviews-us-1-0, us/us-1, outside ambient
        - reviews-us-1-1, us/us-1, outside ambient
        - reviews-us-1-2, us/us-1, outside ambient
        - reviews-us-1-3, us/us-1, outside ambient
        - reviews-us-1-4, us/us-1, outside ambient
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-0
        - reviews-us-1-0, us/us-1, outside ambient
        - reviews-us-1-1, us/us-1, outside ambient
        - reviews-us-1-2, us/us-1, outside ambient
        - reviews-us-1-3, us/us-1, outside ambient
        - reviews-us-1-4, us/us-1, outside ambient
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
    told:
      Service/shop/reviews:
      - 'Pods of reviews-us-1-0, reviews-us-1-1, reviews-us-1-2 and 2 more are outside ambient: other clusters do
        not reach them'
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
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
none is left in the mesh:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1, outside ambient
        - reviews-us-1-1, us/us-1, outside ambient
        - reviews-us-1-2, us/us-1, outside ambient
        - reviews-us-1-3, us/us-1, outside ambient
        - reviews-us-1-4, us/us-1, outside ambient
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1, outside ambient
        - reviews-us-1-1, us/us-1, outside ambient
        - reviews-us-1-2, us/us-1, outside ambient
        - reviews-us-1-3, us/us-1, outside ambient
        - reviews-us-1-4, us/us-1, outside ambient
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
    told:
      Service/shop/reviews:
      - 'Pods of reviews-us-1-0, reviews-us-1-1, reviews-us-1-2 and 2 more are outside ambient: other clusters do
        not reach them'
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
they join the mesh:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1
        - reviews-us-1-3, us/us-1
        - reviews-us-1-4, us/us-1
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
        endpoints:
        - reviews-us-1-0, us/us-1
        - reviews-us-1-1, us/us-1
        - reviews-us-1-2, us/us-1
        - reviews-us-1-3, us/us-1
        - reviews-us-1-4, us/us-1
    exports:
      shop/reviews:
        names: reviews.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 5 in west us/us-1
        identities:
        - spiffe://cluster.local/ns/shop/sa/nobody
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/nobody
        endpoints:
        - 5 in west, through 198.51.100.10:15008, us/us-1
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
