start:
  west:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - db-0
        - db-1
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0
        - db-1
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 1 in east, through 198.51.100.20:15008
        - db-0
        - db-1
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0
        - db-1
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
  east:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
east's fail:
  west:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - db-0
        - db-1
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0
        - db-1
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - db-0
        - db-1
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0
        - db-1
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
  east:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0, not ready
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0, not ready
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0, not ready
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0, not ready
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
    told:
      Service/shop/db:
      - none of its Pods is ready
      Service/shop/db-nodes:
      - none of its Pods is ready
both are well again:
  west:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 3 in east, through 198.51.100.20:15008
        - db-0
        - db-1
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0
        - db-1
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 3 in east, through 198.51.100.20:15008
        - db-0
        - db-1
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0
        - db-1
    ways:
    - NetworkGateway/east/198.51.100.20/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
  east:
    services:
      shop/db-nodes.shop.mesh.internal:
        addresses: 240.120.60.5, fdf0:6d65:7368:0:24bf:f955:5ee4:6111
        ports: 7000 to 15000
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0
        - db-1
        - db-2
      shop/db-nodes.shop.svc.cluster.local:
        ports: 7000 to 15000
        endpoints:
        - db-0
        - db-1
        - db-2
      shop/db.shop.mesh.internal:
        addresses: 240.84.120.6, fdf0:6d65:7368:0:3fea:eac7:9e2e:405a
        ports: 5432 to 13432
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0
        - db-1
        - db-2
      shop/db.shop.svc.cluster.local:
        addresses: 10.96.10.65
        ports: 5432 to 13432
        endpoints:
        - db-0
        - db-1
        - db-2
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      shop/db:
        names: db.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '5432'
        capacity: 3 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
      shop/db-nodes:
        names: db-nodes.shop.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '7000'
        capacity: 3 in east
        identities:
        - spiffe://cluster.local/ns/shop/sa/db
