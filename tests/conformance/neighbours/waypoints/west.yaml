apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    istio.io/expose-istiod: '15012'
    topology.istio.io/network: west-net
  creationTimestamp: '2026-12-18T05:03:21Z'
spec:
  gatewayClassName: istio-eastwest
  addresses:
  - type: IPAddress
    value: 10.2.0.100
  listeners:
  - name: cross-network
    port: 15008
    protocol: HBONE
    allowedRoutes:
      namespaces:
        from: Same
status:
  addresses:
  - type: IPAddress
    value: 10.2.0.100
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-east
  namespace: istio-system
  labels:
    topology.istio.io/cluster: east
    topology.istio.io/network: east-net
  annotations:
    gateway.istio.io/service-account: istio-eastwest
  creationTimestamp: '2026-12-18T05:03:22Z'
spec:
  gatewayClassName: istio-remote
  addresses:
  - type: IPAddress
    value: 10.1.0.100
  listeners:
  - name: cross-network
    port: 15008
    protocol: HBONE
    allowedRoutes:
      namespaces:
        from: Same
  - name: xds-tls
    port: 15012
    protocol: TLS
    allowedRoutes:
      namespaces:
        from: Same
status:
  addresses:
  - type: IPAddress
    value: 10.1.0.100
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: wp
  namespace: shop
  labels:
    istio.io/waypoint-for: service
  creationTimestamp: '2026-12-18T05:18:30Z'
spec:
  gatewayClassName: istio-waypoint
  listeners:
  - name: mesh
    port: 15008
    protocol: HBONE
    allowedRoutes:
      namespaces:
        from: Same
status:
  addresses:
  - type: IPAddress
    value: 10.102.16.208
  - type: IPAddress
    value: fd00:96::1:12b1
  - type: Hostname
    value: wp.shop.svc.cluster.local
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio
  creationTimestamp: '2026-12-18T05:18:16Z'
spec:
  controllerName: istio.io/gateway-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-east-west
  creationTimestamp: '2026-12-18T05:18:17Z'
spec:
  controllerName: istio.io/eastwest-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-remote
  creationTimestamp: '2026-12-18T05:18:17Z'
spec:
  controllerName: istio.io/unmanaged-gateway
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-waypoint
  creationTimestamp: '2026-12-18T05:18:17Z'
spec:
  controllerName: istio.io/mesh-controller
---
apiVersion: v1
kind: Namespace
metadata:
  name: istio-system
  labels:
    kubernetes.io/metadata.name: istio-system
    topology.istio.io/network: west-net
  creationTimestamp: '2026-12-18T05:03:16Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: legacy
  labels:
    istio-injection: enabled
    kubernetes.io/metadata.name: legacy
  creationTimestamp: '2026-12-18T05:03:16Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    istio.io/dataplane-mode: ambient
    kubernetes.io/metadata.name: shop
  creationTimestamp: '2026-12-18T05:03:16Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: web
  labels:
    kubernetes.io/metadata.name: web
  creationTimestamp: '2026-12-18T05:03:16Z'
---
apiVersion: v1
kind: Pod
metadata:
  name: amb
  namespace: shop
  labels:
    app: amb
    topology.kubernetes.io/region: west
  annotations:
    ambient.istio.io/redirection: enabled
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  nodeName: node-1
  serviceAccountName: amb
status:
  phase: Running
  podIP: 10.2.0.11
  podIPs:
  - ip: 10.2.0.11
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: plain
  namespace: shop
  labels:
    app: plain
    istio.io/dataplane-mode: none
    topology.kubernetes.io/region: west
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  nodeName: node-1
  serviceAccountName: plain
status:
  phase: Running
  podIP: 10.2.0.14
  podIPs:
  - ip: 10.2.0.14
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: side
  namespace: shop
  labels:
    app: side
    networking.istio.io/tunnel: http
    security.istio.io/tlsMode: istio
    service.istio.io/canonical-name: side
    service.istio.io/canonical-revision: latest
    topology.kubernetes.io/region: west
  annotations:
    sidecar.istio.io/status: '{}'
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  nodeName: node-1
  serviceAccountName: side
status:
  phase: Running
  podIP: 10.2.0.13
  podIPs:
  - ip: 10.2.0.13
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: way
  namespace: shop
  labels:
    app: way
    topology.kubernetes.io/region: west
  annotations:
    ambient.istio.io/redirection: enabled
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  nodeName: node-1
  serviceAccountName: way
status:
  phase: Running
  podIP: 10.2.0.12
  podIPs:
  - ip: 10.2.0.12
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: wp-1
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
    gateway.networking.k8s.io/gateway-name: wp
    istio.io/dataplane-mode: none
    istio.io/waypoint-for: service
    service.istio.io/canonical-name: wp
    service.istio.io/canonical-revision: latest
    sidecar.istio.io/inject: 'false'
    topology.kubernetes.io/region: west
  annotations:
    istio.io/rev: default
  creationTimestamp: '2026-12-18T05:18:31Z'
spec:
  nodeName: node-1
  serviceAccountName: wp
status:
  phase: Running
  podIP: 10.2.0.20
  podIPs:
  - ip: 10.2.0.20
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Service
metadata:
  name: amb
  namespace: shop
  labels:
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  clusterIP: 10.109.44.104
  clusterIPs:
  - 10.109.44.104
  selector:
    app: amb
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: plain
  namespace: shop
  labels:
    istio.io/use-waypoint: wp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  clusterIP: 10.110.170.79
  clusterIPs:
  - 10.110.170.79
  selector:
    app: plain
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: side
  namespace: shop
  labels:
    istio.io/use-waypoint: wp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  clusterIP: 10.98.121.252
  clusterIPs:
  - 10.98.121.252
  selector:
    app: side
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: way
  namespace: shop
  labels:
    istio.io/use-waypoint: wp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:03:20Z'
spec:
  clusterIP: 10.103.203.36
  clusterIPs:
  - 10.103.203.36
  selector:
    app: way
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  name: wp
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
    gateway.networking.k8s.io/gateway-name: wp
    istio.io/waypoint-for: service
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
  creationTimestamp: '2026-12-18T05:18:30Z'
spec:
  clusterIP: 10.102.16.208
  clusterIPs:
  - 10.102.16.208
  - fd00:96::1:12b1
  selector:
    gateway.networking.k8s.io/gateway-name: wp
  ports:
  - appProtocol: tcp
    name: status-port
    port: 15021
    protocol: TCP
    targetPort: 15021
  - appProtocol: hbone
    name: mesh
    port: 15008
    protocol: TCP
    targetPort: 15008
  type: ClusterIP
---
apiVersion: v1
kind: Node
metadata:
  name: node-1
  labels:
    topology.kubernetes.io/region: west
