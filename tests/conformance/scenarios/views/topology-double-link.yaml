start:
  west:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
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
        distribution: Any
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  north:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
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
        distribution: Any
        ports: '80'
        capacity: 2 in north
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in north, through 198.51.100.30:15008
        - 2 in west, through 198.51.100.20:15008
    ways:
    - NetworkGateway/north/198.51.100.30/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.21/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    told:
      Gateway/istio-system/first:
      - istio-system/second leads to the same cluster west; only istio-system/first is used
      Gateway/istio-system/second:
      - istio-system/first leads to the same cluster west; only istio-system/first is used
the older one is stale, the newer one counts:
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in north, through 198.51.100.30:15008
        - 2 in west, through 198.51.100.21:15008
    ways:
    - NetworkGateway/north/198.51.100.30/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.21/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    told:
      Gateway/istio-system/first:
      - istio-system/second leads to the same cluster west; only istio-system/second is used
      Gateway/istio-system/second:
      - istio-system/first leads to the same cluster west; only istio-system/second is used
only one is left:
  east:
    services:
      shop/reviews.shop.mesh.internal:
        addresses: 240.109.30.172, fdf0:6d65:7368:0:314d:d20f:b050:4db6
        ports: 80 to 8080
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in north, through 198.51.100.30:15008
        - 2 in west, through 198.51.100.20:15008
    ways:
    - NetworkGateway/north/198.51.100.30/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
