apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: autogen.shop.amb
  namespace: shop
  labels:
    istio.io/use-waypoint: ewp
    peerd.io/generated: 'true'
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
    peering.peerd.io/service: shop/amb
spec:
  hosts:
  - amb.shop.mesh.internal
  location: MESH_INTERNAL
  ports:
  - name: global-service-port-80
    number: 80
    protocol: HTTP
    targetPort: 8080
  resolution: STATIC
  subjectAltNames:
  - spiffe://cluster.local/ns/shop/sa/amb
  workloadSelector:
    labels:
      app: amb
status:
  addresses:
  - host: amb.shop.mesh.internal
    value: 240.72.2.12
  - host: amb.shop.mesh.internal
    value: fdf0:6d65:7368:0:85de:f602:6d76:76e2
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: autogen.shop.plain
  namespace: shop
  labels:
    istio.io/use-waypoint: ewp
    peerd.io/generated: 'true'
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
    peering.peerd.io/service: shop/plain
spec:
  hosts:
  - plain.shop.mesh.internal
  location: MESH_INTERNAL
  ports:
  - name: global-service-port-80
    number: 80
    protocol: HTTP
    targetPort: 8080
  resolution: STATIC
  subjectAltNames:
  - spiffe://cluster.local/ns/shop/sa/wp
  workloadSelector:
    labels:
      app: plain
status:
  addresses:
  - host: plain.shop.mesh.internal
    value: 240.74.160.70
  - host: plain.shop.mesh.internal
    value: fdf0:6d65:7368:0:39c3:3be3:5a5d:14a4
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: autogen.shop.side
  namespace: shop
  labels:
    istio.io/use-waypoint: ewp
    peerd.io/generated: 'true'
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
    peering.peerd.io/service: shop/side
spec:
  hosts:
  - side.shop.mesh.internal
  location: MESH_INTERNAL
  ports:
  - name: global-service-port-80
    number: 80
    protocol: HTTP
    targetPort: 8080
  resolution: STATIC
  subjectAltNames:
  - spiffe://cluster.local/ns/shop/sa/wp
  workloadSelector:
    labels:
      app: side
status:
  addresses:
  - host: side.shop.mesh.internal
    value: 240.76.14.161
  - host: side.shop.mesh.internal
    value: fdf0:6d65:7368:0:f75c:e95a:4003:6565
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: autogen.shop.way
  namespace: shop
  labels:
    istio.io/use-waypoint: ewp
    peerd.io/generated: 'true'
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
    peering.peerd.io/service: shop/way
spec:
  hosts:
  - way.shop.mesh.internal
  location: MESH_INTERNAL
  ports:
  - name: global-service-port-80
    number: 80
    protocol: HTTP
    targetPort: 8080
  resolution: STATIC
  subjectAltNames:
  - spiffe://cluster.local/ns/shop/sa/way
  - spiffe://cluster.local/ns/shop/sa/wp
  workloadSelector:
    labels:
      app: way
status:
  addresses:
  - host: way.shop.mesh.internal
    value: 240.69.63.243
  - host: way.shop.mesh.internal
    value: fdf0:6d65:7368:0:42a1:a1df:5025:9d09
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata:
  name: autogen.west.shop.amb.ababa7a2
  namespace: shop
  labels:
    app: amb
    istio.io/use-waypoint: none
    peerd.io/generated: 'true'
    security.istio.io/tlsMode: disabled
  annotations:
    ambient.istio.io/redirection: enabled
    peering.peerd.io/cluster: west
    peering.peerd.io/gateway: istio-system/peer-west
spec:
  locality: west
  network: west-net
  serviceAccount: amb
  weight: 1
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata:
  name: autogen.west.shop.plain.ababa7a2
  namespace: shop
  labels:
    app: plain
    istio.io/use-waypoint: none
    peerd.io/generated: 'true'
    security.istio.io/tlsMode: disabled
  annotations:
    ambient.istio.io/redirection: enabled
    peering.peerd.io/cluster: west
    peering.peerd.io/gateway: istio-system/peer-west
spec:
  locality: west
  network: west-net
  serviceAccount: wp
  weight: 1
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata:
  name: autogen.west.shop.side.ababa7a2
  namespace: shop
  labels:
    app: side
    istio.io/use-waypoint: none
    peerd.io/generated: 'true'
    security.istio.io/tlsMode: disabled
  annotations:
    ambient.istio.io/redirection: enabled
    peering.peerd.io/cluster: west
    peering.peerd.io/gateway: istio-system/peer-west
spec:
  locality: west
  network: west-net
  serviceAccount: wp
  weight: 1
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata:
  name: autogen.west.shop.way.ababa7a2
  namespace: shop
  labels:
    app: way
    istio.io/use-waypoint: none
    peerd.io/generated: 'true'
    security.istio.io/tlsMode: disabled
  annotations:
    ambient.istio.io/redirection: enabled
    peering.peerd.io/cluster: west
    peering.peerd.io/gateway: istio-system/peer-west
spec:
  locality: west
  network: west-net
  weight: 1
