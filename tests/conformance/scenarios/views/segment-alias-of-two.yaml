start:
  west:
    services:
      shop/other.shop.mesh.acme:
        addresses: 240.120.125.28, fdf0:6d65:7368:0:6ceb:29b:d888:6398
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/other
        endpoints:
        - 1 in east, through 198.51.100.20:15008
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
      shop/www.acme.example:
        addresses: 240.117.66.45, fdf0:6d65:7368:0:f7b0:6c1a:9dd6:8123
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - reviews-0
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.acme, www.acme.example
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
    told:
      Segment/istio-system/acme:
      - '''{oops}.x'' has an unknown variable; you can use {service}, {namespace}, {labels[''…'']} and {annotations[''…'']}'
      Service/shop/reviews:
      - alias www.acme.example leads to shop/reviews here, but to shop/other in cluster east
  east:
    services:
      shop/other.shop.mesh.acme:
        addresses: 240.120.125.28, fdf0:6d65:7368:0:6ceb:29b:d888:6398
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - other-0
      shop/other.shop.svc.cluster.local:
        addresses: 10.96.22.66
        ports: 80 to 8080
        endpoints:
        - other-0
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
      shop/www.acme.example:
        addresses: 240.117.66.45, fdf0:6d65:7368:0:f7b0:6c1a:9dd6:8123
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - other-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/other:
        names: other.shop.mesh.acme, www.acme.example
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/other
    told:
      Segment/istio-system/acme:
      - '''{oops}.x'' has an unknown variable; you can use {service}, {namespace}, {labels[''…'']} and {annotations[''…'']}'
      Service/shop/other:
      - alias www.acme.example leads to shop/other here, but to shop/reviews in cluster west
the older one gives it up:
  west:
    services:
      shop/other.shop.mesh.acme:
        addresses: 240.120.125.28, fdf0:6d65:7368:0:6ceb:29b:d888:6398
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/other
        endpoints:
        - 1 in east, through 198.51.100.20:15008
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
      shop/www.acme.example:
        addresses: 240.117.66.45, fdf0:6d65:7368:0:f7b0:6c1a:9dd6:8123
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/other
        endpoints:
        - 1 in east, through 198.51.100.20:15008
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/reviews:
        names: reviews.shop.mesh.acme
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
    told:
      Segment/istio-system/acme:
      - '''{oops}.x'' has an unknown variable; you can use {service}, {namespace}, {labels[''…'']} and {annotations[''…'']}'
  east:
    services:
      shop/other.shop.mesh.acme:
        addresses: 240.120.125.28, fdf0:6d65:7368:0:6ceb:29b:d888:6398
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - other-0
      shop/other.shop.svc.cluster.local:
        addresses: 10.96.22.66
        ports: 80 to 8080
        endpoints:
        - other-0
      shop/reviews.shop.mesh.acme:
        addresses: 240.82.44.26, fdf0:6d65:7368:0:a7de:2bd9:ef09:6516
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/reviews
        endpoints:
        - 1 in west, through 198.51.100.10:15008
      shop/www.acme.example:
        addresses: 240.117.66.45, fdf0:6d65:7368:0:f7b0:6c1a:9dd6:8123
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - other-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/other:
        names: other.shop.mesh.acme, www.acme.example
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/other
    told:
      Segment/istio-system/acme:
      - '''{oops}.x'' has an unknown variable; you can use {service}, {namespace}, {labels[''…'']} and {annotations[''…'']}'
