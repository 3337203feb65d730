start:
  west:
    services:
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - db-0
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - db-1, not ready
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - db-0
        - db-1, not ready
      data/db.data.svc.cluster.local:
        ports: 80 to 8080
        endpoints:
        - db-0
        - db-1, not ready
    exports:
      data/db:
        names: db.data.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in west
        identities:
        - spiffe://cluster.local/ns/data/sa/db
  east:
    services:
      data/db-0.east.db.data.mesh.internal:
        addresses: 240.102.163.252, fdf0:6d65:7368:0:556a:e417:72f0:8dac
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - db-0
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - 1 in west, through 198.51.100.10:15008
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - 1 in west, through 198.51.100.10:15008
        - db-0
      data/db.data.svc.cluster.local:
        ports: 80 to 8080
        endpoints:
        - db-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      data/db:
        names: db.data.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/data/sa/db
  near:
    services:
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-0.6e3c9762b6b0
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-1.478931606ce2, not ready
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-0.6e3c9762b6b0
        - autogenflat.west.data.db-1.478931606ce2, not ready
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
the Service publishes Pods that are not ready:
  west:
    services:
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network, unready too
        endpoints:
        - db-0
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network, unready too
        endpoints:
        - db-1, not ready
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network, unready too
        endpoints:
        - db-0
        - db-1, not ready
      data/db.data.svc.cluster.local:
        ports: 80 to 8080
        prefers: unspecified , unready too
        endpoints:
        - db-0
        - db-1, not ready
    exports:
      data/db:
        names: db.data.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 2 in west
        identities:
        - spiffe://cluster.local/ns/data/sa/db
  east:
    services:
      data/db-0.east.db.data.mesh.internal:
        addresses: 240.102.163.252, fdf0:6d65:7368:0:556a:e417:72f0:8dac
        ports: 80 to 8080
        prefers: failover network
        endpoints:
        - db-0
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - 1 in west, through 198.51.100.10:15008
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - 1 in west, through 198.51.100.10:15008
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - 2 in west, through 198.51.100.10:15008
        - db-0
      data/db.data.svc.cluster.local:
        ports: 80 to 8080
        endpoints:
        - db-0
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
    exports:
      data/db:
        names: db.data.mesh.internal
        scope: global
        distribution: PreferNetwork
        ports: '80'
        capacity: 1 in east
        identities:
        - spiffe://cluster.local/ns/data/sa/db
  near:
    services:
      data/db-0.west.db.data.mesh.internal:
        addresses: 240.99.43.178, fdf0:6d65:7368:0:e210:e9f0:7e1b:2386
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-0.6e3c9762b6b0
      data/db-1.west.db.data.mesh.internal:
        addresses: 240.97.184.119, fdf0:6d65:7368:0:2cc:d7b6:fbe3:4d63
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-1.478931606ce2
      data/db.data.mesh.internal:
        addresses: 240.122.222.181, fdf0:6d65:7368:0:fd01:8e48:dd49:5767
        ports: 80 to 8080
        prefers: failover network
        identities:
        - spiffe://cluster.local/ns/data/sa/db
        endpoints:
        - autogenflat.west.data.db-0.6e3c9762b6b0
        - autogenflat.west.data.db-1.478931606ce2
    ways:
    - NetworkGateway/west/198.51.100.10/15008 is spiffe://cluster.local/ns/istio-system/sa/eastwest
