start:
  west:
    services:
      shop/reviews.shop.mesh.beta:
        addresses: 240.71.178.104, fdf0:6d65:7368:0:d400:8524:7729:8e8c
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
        names: reviews.shop.mesh.beta
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  north:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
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
        names: reviews.shop.mesh.acme
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in north
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in north, through 198.51.100.20:15008
      shop/reviews.shop.mesh.beta:
        addresses: 240.71.178.104, fdf0:6d65:7368:0:d400:8524:7729:8e8c
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 240.92.160.230, fdf0:6d65:7368:0:c39f:cc5f:dc88:ba0e
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in north, through 198.51.100.20:15008
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
nobody is left in the segment, and the other tenant does not stand in:
  north:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
      shop/reviews.shop.svc.cluster.local:
        addresses: 10.96.32.126
        ports: 80 to 8080
    exports:
      shop/reviews:
        names: reviews.shop.mesh.acme
        scope: global
        distribution: PreferNetwork
        ports: '80'
    told:
      Service/shop/reviews:
      - no running Pod matches the selector app=reviews
  east:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
      shop/reviews.shop.mesh.beta:
        addresses: 240.71.178.104, fdf0:6d65:7368:0:d400:8524:7729:8e8c
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 240.92.160.230, fdf0:6d65:7368:0:c39f:cc5f:dc88:ba0e
        ports: 80 to 8080
        prefers: failover network
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
west joins the segment:
  west:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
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
        names: reviews.shop.mesh.acme
        scope: global and takeover
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
  east:
    services:
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
      shop/reviews.shop.svc.cluster.local:
        addresses: 240.92.160.230, fdf0:6d65:7368:0:c39f:cc5f:dc88:ba0e
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 2 in west, through 198.51.100.10:15008
    ways:
    - NetworkGateway/north/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
