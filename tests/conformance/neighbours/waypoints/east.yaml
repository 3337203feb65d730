apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels:
    istio.io/expose-istiod: '15012'
    topology.istio.io/network: east-net
  creationTimestamp: '2026-12-18T05:03:21Z'
spec:
  gatewayClassName: istio-eastwest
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
status:
  addresses:
  - type: IPAddress
    value: 10.1.0.100
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-west
  namespace: istio-system
  labels:
    topology.istio.io/cluster: west
    topology.istio.io/network: west-net
  annotations:
    gateway.istio.io/service-account: istio-eastwest
  creationTimestamp: '2026-12-18T05:03:22Z'
spec:
  gatewayClassName: istio-remote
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
  - name: xds-tls
    port: 15012
    protocol: TLS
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
  name: ewp
  namespace: shop
  labels:
    istio.io/waypoint-for: service
  creationTimestamp: '2026-12-18T05:20:44Z'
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
    value: 10.109.116.37
  - type: IPAddress
    value: fd00:96::5:30a
  - type: Hostname
    value: ewp.shop.svc.cluster.local
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: ingress
  namespace: shop
  creationTimestamp: '2026-12-18T05:20:43Z'
spec:
  gatewayClassName: istio
  listeners:
  - name: http
    port: 80
    protocol: HTTP
    allowedRoutes:
      namespaces:
        from: All
status:
  addresses: []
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
  creationTimestamp: '2026-12-18T05:18:16Z'
spec:
  controllerName: istio.io/eastwest-controller
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-remote
  creationTimestamp: '2026-12-18T05:18:16Z'
spec:
  controllerName: istio.io/unmanaged-gateway
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: istio-waypoint
  creationTimestamp: '2026-12-18T05:18:16Z'
spec:
  controllerName: istio.io/mesh-controller
---
apiVersion: v1
kind: Namespace
metadata:
  name: istio-system
  labels:
    kubernetes.io/metadata.name: istio-system
    topology.istio.io/network: east-net
  creationTimestamp: '2026-12-18T05:02:40Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: legacy
  labels:
    istio-injection: enabled
    kubernetes.io/metadata.name: legacy
  creationTimestamp: '2026-12-18T05:02:40Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    istio.io/dataplane-mode: ambient
    kubernetes.io/metadata.name: shop
  creationTimestamp: '2026-12-18T05:02:40Z'
---
apiVersion: v1
kind: Namespace
metadata:
  name: web
  labels:
    kubernetes.io/metadata.name: web
  creationTimestamp: '2026-12-18T05:02:40Z'
---
apiVersion: v1
kind: Pod
metadata:
  name: old
  namespace: legacy
  labels:
    app: old
    security.istio.io/tlsMode: istio
    service.istio.io/canonical-name: old
    service.istio.io/canonical-revision: latest
    topology.kubernetes.io/region: east
  annotations:
    sidecar.istio.io/status: '{}'
  creationTimestamp: '2026-12-18T05:20:44Z'
spec:
  nodeName: node-1
  serviceAccountName: old
status:
  phase: Running
  podIP: 10.1.0.30
  podIPs:
  - ip: 10.1.0.30
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: ewp-1
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
    gateway.networking.k8s.io/gateway-name: ewp
    istio.io/dataplane-mode: none
    istio.io/waypoint-for: service
    service.istio.io/canonical-name: ewp
    service.istio.io/canonical-revision: latest
    sidecar.istio.io/inject: 'false'
    topology.kubernetes.io/region: east
  annotations:
    istio.io/rev: default
  creationTimestamp: '2026-12-18T05:20:45Z'
spec:
  nodeName: node-1
  serviceAccountName: ewp
status:
  phase: Running
  podIP: 10.1.0.32
  podIPs:
  - ip: 10.1.0.32
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: ingress-istio-1
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-gateway-controller
    gateway.networking.k8s.io/gateway-class-name: istio
    gateway.networking.k8s.io/gateway-name: ingress
    istio.io/dataplane-mode: none
    service.istio.io/canonical-name: ingress-istio
    service.istio.io/canonical-revision: latest
    sidecar.istio.io/inject: 'false'
    topology.kubernetes.io/region: east
  annotations:
    istio.io/rev: default
  creationTimestamp: '2026-12-18T05:20:45Z'
spec:
  nodeName: node-1
  serviceAccountName: ingress-istio
status:
  phase: Running
  podIP: 10.1.0.31
  podIPs:
  - ip: 10.1.0.31
  conditions:
  - type: Ready
    status: 'True'
---
apiVersion: v1
kind: Pod
metadata:
  name: front
  namespace: web
  labels:
    app: front
    topology.kubernetes.io/region: east
  annotations:
    ambient.istio.io/redirection: enabled
  creationTimestamp: '2026-12-18T05:03:19Z'
spec:
  nodeName: node-1
  serviceAccountName: front
status:
  phase: Running
  podIP: 10.1.0.10
  podIPs:
  - ip: 10.1.0.10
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
    istio.io/use-waypoint: ewp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:21:41Z'
spec:
  clusterIP: 10.107.190.234
  clusterIPs:
  - 10.107.190.234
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
  name: ewp
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
    gateway.networking.k8s.io/gateway-name: ewp
    istio.io/waypoint-for: service
  annotations:
    networking.istio.io/traffic-distribution: PreferClose
  creationTimestamp: '2026-12-18T05:20:44Z'
spec:
  clusterIP: 10.109.116.37
  clusterIPs:
  - 10.109.116.37
  - fd00:96::5:30a
  selector:
    gateway.networking.k8s.io/gateway-name: ewp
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
kind: Service
metadata:
  name: ingress-istio
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-gateway-controller
    gateway.networking.k8s.io/gateway-class-name: istio
    gateway.networking.k8s.io/gateway-name: ingress
    istio.io/dataplane-mode: none
  creationTimestamp: '2026-12-18T05:20:44Z'
spec:
  clusterIP: 10.105.36.15
  clusterIPs:
  - 10.105.36.15
  - fd00:96::6e10
  selector:
    gateway.networking.k8s.io/gateway-name: ingress
  ports:
  - appProtocol: tcp
    name: status-port
    nodePort: 32055
    port: 15021
    protocol: TCP
    targetPort: 15021
  - appProtocol: http
    name: http
    nodePort: 31488
    port: 80
    protocol: TCP
    targetPort: 80
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  name: plain
  namespace: shop
  labels:
    istio.io/use-waypoint: ewp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:21:42Z'
spec:
  clusterIP: 10.103.224.109
  clusterIPs:
  - 10.103.224.109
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
    istio.io/use-waypoint: ewp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:21:42Z'
spec:
  clusterIP: 10.98.74.195
  clusterIPs:
  - 10.98.74.195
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
    istio.io/use-waypoint: ewp
    solo.io/service-scope: global
  creationTimestamp: '2026-12-18T05:21:41Z'
spec:
  clusterIP: 10.110.170.131
  clusterIPs:
  - 10.110.170.131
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
  name: front
  namespace: web
  creationTimestamp: '2026-12-18T05:03:19Z'
spec:
  clusterIP: 10.102.221.97
  clusterIPs:
  - 10.102.221.97
  selector:
    app: front
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  type: ClusterIP
---
apiVersion: v1
kind: Node
metadata:
  name: node-1
  labels:
    topology.kubernetes.io/region: east
