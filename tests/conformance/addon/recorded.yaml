# Objects of a real cluster with peerd in mode addon, without the fields that do not matter here.
# The answers are those of istiod 1.32 (development version), from its pages ambientz and endpointShardz:
# the weight of each network for ztunnels, and the weight of all other networks for Envoys.
answers:
  peerd-test/shared.peerd-test.mesh.internal:
    envoys: 0
    identities: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    waypoint: null
    ztunnels: {ma-net: 1}
  peerd-test/shared.peerd-test.svc.cluster.local:
    envoys: 2
    identities: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    waypoint: null
    ztunnels: {ma-net: 1, mb-net: 2}
  peerd-test/twin.peerd-test.svc.cluster.local:
    envoys: 0
    identities: []
    waypoint: null
    ztunnels: {ma-net: 1}
  peerd-test/unnamed.peerd-test.mesh.internal:
    envoys: 2
    identities: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    waypoint: null
    ztunnels: {ma-net: 1}
  peerd-test/unnamed.peerd-test.svc.cluster.local:
    envoys: 2
    identities: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    waypoint: null
    ztunnels: {ma-net: 1, mb-net: 2}
  table/autogen-of-class-421250e142c2722a.table.svc.cluster.local:
    envoys: 0
    identities: ['spiffe://cluster.local/ns/table/sa/default', 'spiffe://cluster.local/ns/table/sa/waypoint']
    waypoint: null
    ztunnels: {mb-net: 1}
  table/of-class.table.mesh.internal:
    envoys: 1
    identities: ['spiffe://cluster.local/ns/table/sa/default', 'spiffe://cluster.local/ns/table/sa/waypoint']
    waypoint: autogen-of-class-421250e142c2722a.table.svc.cluster.local
    ztunnels: {}
  table/of-class.table.svc.cluster.local:
    envoys: 1
    identities: ['spiffe://cluster.local/ns/table/sa/default', 'spiffe://cluster.local/ns/table/sa/waypoint']
    waypoint: null
    ztunnels: {mb-net: 1}
objects:
- apiVersion: v1
  kind: Namespace
  metadata:
    labels: {kubernetes.io/metadata.name: istio-system, topology.istio.io/network: ma-net}
    name: istio-system
  spec:
    finalizers: [kubernetes]
  status: {}
- apiVersion: v1
  kind: Pod
  metadata:
    annotations: {ambient.istio.io/redirection: enabled}
    labels: {pod: here, shared: 'yes', unnamed: 'yes'}
    name: here
    namespace: peerd-test
  spec:
    containers:
    - name: program
      ports:
      - {containerPort: 8080, name: web, protocol: TCP}
  status:
    conditions:
    - {status: 'True', type: Ready}
    phase: Running
    podIP: 10.244.0.13
    podIPs:
    - {ip: 10.244.0.13}
- apiVersion: v1
  kind: Service
  metadata:
    labels: {istio.io/global: 'true'}
    name: shared
    namespace: peerd-test
  spec:
    clusterIP: 10.96.87.90
    clusterIPs: [10.96.87.90]
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    ports:
    - {name: http, port: 80, protocol: TCP, targetPort: web}
    selector: {shared: 'yes'}
    sessionAffinity: None
    type: ClusterIP
  status: {}
- apiVersion: v1
  kind: Service
  metadata: {name: twin, namespace: peerd-test}
  spec:
    clusterIP: 10.96.181.60
    clusterIPs: [10.96.181.60]
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    ports:
    - {name: http, port: 80, protocol: TCP, targetPort: 8080}
    selector: {shared: 'yes'}
    sessionAffinity: None
    type: ClusterIP
  status: {}
- apiVersion: v1
  kind: Service
  metadata:
    labels: {istio.io/global: 'true'}
    name: unnamed
    namespace: peerd-test
  spec:
    clusterIP: 10.96.120.119
    clusterIPs: [10.96.120.119]
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    ports:
    - {port: 80, protocol: TCP, targetPort: web}
    selector: {unnamed: 'yes'}
    sessionAffinity: None
    type: ClusterIP
  status: {}
- apiVersion: v1
  kind: Service
  metadata:
    annotations: {networking.istio.io/exportTo: '~'}
    labels: {istio.io/global: 'true', istio.io/use-waypoint: none, peerd.io/generated: 'true'}
    name: autogen-of-class-421250e142c2722a
    namespace: table
  spec:
    clusterIP: None
    clusterIPs: [None]
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    ports:
    - {name: tcp-hbone, port: 15008, protocol: TCP, targetPort: 15008}
    selector: {peering.peerd.io/entry: autogen-of-class-421250e142c2722a}
    sessionAffinity: None
    type: ClusterIP
  status: {}
- apiVersion: v1
  kind: Service
  metadata:
    labels: {istio.io/global: 'true'}
    name: of-class
    namespace: table
  spec:
    clusterIP: 10.96.150.242
    clusterIPs: [10.96.150.242]
    internalTrafficPolicy: Cluster
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    ports:
    - {name: http, port: 80, protocol: TCP, targetPort: 8080}
    selector: {of-class: 'yes'}
    sessionAffinity: None
    type: ClusterIP
  status: {}
- apiVersion: networking.istio.io/v1
  kind: ServiceEntry
  metadata:
    annotations: {networking.istio.io/traffic-distribution: PreferClose, peering.peerd.io/service: peerd-test/shared, peering.peerd.io/takeover: rule}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true'}
    name: autogen.peerd-test.shared
    namespace: peerd-test
  spec:
    hosts: [shared.peerd-test.mesh.internal]
    location: MESH_INTERNAL
    ports:
    - {name: web, number: 80, protocol: HTTP}
    resolution: STATIC
    subjectAltNames: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    workloadSelector:
      labels: {shared: 'yes'}
  status:
    addresses:
    - {host: shared.peerd-test.mesh.internal, value: 240.240.0.12}
    - {host: shared.peerd-test.mesh.internal, value: '2001:2::c'}
- apiVersion: networking.istio.io/v1
  kind: ServiceEntry
  metadata:
    annotations: {networking.istio.io/traffic-distribution: PreferClose, peering.peerd.io/service: peerd-test/unnamed, peering.peerd.io/takeover: rule}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true'}
    name: autogen.peerd-test.unnamed
    namespace: peerd-test
  spec:
    hosts: [unnamed.peerd-test.mesh.internal]
    location: MESH_INTERNAL
    ports:
    - {name: web, number: 80}
    resolution: STATIC
    subjectAltNames: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    workloadSelector:
      labels: {unnamed: 'yes'}
  status:
    addresses:
    - {host: unnamed.peerd-test.mesh.internal, value: 240.240.0.13}
    - {host: unnamed.peerd-test.mesh.internal, value: '2001:2::d'}
- apiVersion: networking.istio.io/v1
  kind: ServiceEntry
  metadata:
    annotations: {peering.peerd.io/clusters: mb, peering.peerd.io/service: peerd-test/shared, peering.peerd.io/takeover: rule}
    labels: {istio.io/use-waypoint: none, networking.istio.io/enable-autoallocate-ip: 'false', peerd.io/generated: 'true'}
    name: autogen.svc.peerd-test.shared
    namespace: peerd-test
  spec:
    hosts: [shared.peerd-test.svc.cluster.local]
    location: MESH_INTERNAL
    ports:
    - {name: http, number: 80, protocol: HTTP}
    resolution: STATIC
    subjectAltNames: ['spiffe://cluster.local/ns/peerd-test/sa/default', 'spiffe://cluster.local/ns/peerd-test/sa/server']
    workloadSelector:
      labels: {peering.peerd.io/entry-0a7c22a37df66412: shared.peerd-test.svc.cluster.local}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: ServiceEntry
  metadata:
    annotations: {peering.peerd.io/clusters: mb, peering.peerd.io/service: table/of-class, peering.peerd.io/takeover: rule}
    labels: {istio.io/use-waypoint: none, networking.istio.io/enable-autoallocate-ip: 'false', peerd.io/generated: 'true'}
    name: autogen.svc.table.of-class
    namespace: table
  spec:
    hosts: [of-class.table.svc.cluster.local]
    location: MESH_INTERNAL
    ports:
    - {name: http, number: 80, protocol: HTTP}
    resolution: STATIC
    subjectAltNames: ['spiffe://cluster.local/ns/table/sa/default', 'spiffe://cluster.local/ns/table/sa/waypoint']
    workloadSelector:
      labels: {peering.peerd.io/entry-269897b5d3a015f0: of-class.table.svc.cluster.local}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: ServiceEntry
  metadata:
    annotations: {networking.istio.io/traffic-distribution: PreferClose, peering.peerd.io/service: table/of-class, peering.peerd.io/takeover: rule}
    labels: {istio.io/ingress-use-waypoint: 'false', istio.io/use-waypoint: autogen-of-class-421250e142c2722a, peerd.io/generated: 'true'}
    name: autogen.table.of-class
    namespace: table
  spec:
    hosts: [of-class.table.mesh.internal]
    location: MESH_INTERNAL
    ports:
    - {name: global-service-port-80, number: 80, protocol: HTTP, targetPort: 8080}
    resolution: STATIC
    subjectAltNames: ['spiffe://cluster.local/ns/table/sa/default', 'spiffe://cluster.local/ns/table/sa/waypoint']
    workloadSelector:
      labels: {peering.peerd.io/entry-421250e142c2722a: of-class.table.mesh.internal}
  status:
    addresses:
    - {host: of-class.table.mesh.internal, value: 240.240.0.7}
    - {host: of-class.table.mesh.internal, value: '2001:2::7'}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry-0a7c22a37df66412: shared.peerd-test.svc.cluster.local, peering.peerd.io/entry-206041fed186ce81: shared.peerd-test.mesh.internal,
      security.istio.io/tlsMode: disabled}
    name: autogen.mb.peerd-test.shared.d086a5b7
    namespace: peerd-test
  spec: {locality: mb/mb-a, network: mb-net, weight: 2}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry-64e401db89615bd5: unnamed.peerd-test.mesh.internal, security.istio.io/tlsMode: disabled}
    name: autogen.mb.peerd-test.unnamed.d086a5b7
    namespace: peerd-test
  spec: {locality: mb/mb-a, network: mb-net, weight: 2}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, shared: 'yes'}
    name: autogensvc.mb.peerd-test.shared.9637aa141c69b7ae
    namespace: peerd-test
  spec: {address: peer.invalid, network: mb-net, serviceAccount: default, weight: 2}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, shared: 'yes'}
    name: autogensvc.mb.peerd-test.shared.99791a7f3aebcc14
    namespace: peerd-test
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: server, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, shared: 'yes'}
    name: autogensvc.mb.peerd-test.shared.deeb4ce28e6a9a50
    namespace: peerd-test
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, unnamed: 'yes'}
    name: autogensvc.mb.peerd-test.unnamed.1c5d17fb0e5ab7a5
    namespace: peerd-test
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: server, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, unnamed: 'yes'}
    name: autogensvc.mb.peerd-test.unnamed.20eeb2fb51ca747e
    namespace: peerd-test
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', security.istio.io/tlsMode: disabled, unnamed: 'yes'}
    name: autogensvc.mb.peerd-test.unnamed.aeef6ff1679b4738
    namespace: peerd-test
  spec:
    network: mb-net
    ports: {web: 80}
    serviceAccount: default
    weight: 2
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry-269897b5d3a015f0: of-class.table.svc.cluster.local, peering.peerd.io/entry-421250e142c2722a: of-class.table.mesh.internal,
      security.istio.io/tlsMode: disabled}
    name: autogen.mb.table.of-class.d086a5b7
    namespace: table
  spec:
    locality: mb/mb-a
    network: mb-net
    ports: {http: 8080}
    weight: 1
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry: autogen-of-class-421250e142c2722a, security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.077bf2ff6a8c2b56
    namespace: table
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: waypoint, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry: autogen-of-class-421250e142c2722a, security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.2275b7abed3ee246
    namespace: table
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, of-class: 'yes', peerd.io/generated: 'true', security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.44d3495b0a6c0c27
    namespace: table
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, of-class: 'yes', peerd.io/generated: 'true', security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.74ed0bd1a07fb5ef
    namespace: table
  spec: {address: peer.invalid, network: peerd-accounts, serviceAccount: waypoint, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, peerd.io/generated: 'true', peering.peerd.io/entry: autogen-of-class-421250e142c2722a, security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.a796d0af954a46e9
    namespace: table
  spec: {address: peer.invalid, network: mb-net, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: networking.istio.io/v1
  kind: WorkloadEntry
  metadata:
    annotations: {ambient.istio.io/redirection: enabled, argocd.argoproj.io/compare-options: IgnoreExtraneous, argocd.argoproj.io/sync-options: 'Prune=false,Delete=false',
      peering.peerd.io/cluster: mb, peering.peerd.io/gateway: istio-system/istio-remote-peer-mb}
    labels: {istio.io/use-waypoint: none, of-class: 'yes', peerd.io/generated: 'true', security.istio.io/tlsMode: disabled}
    name: autogensvc.mb.table.of-class.ecebfa463d8c4e00
    namespace: table
  spec: {address: peer.invalid, network: mb-net, serviceAccount: default, weight: 1}
  status: {}
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata:
    annotations: {gateway.istio.io/service-account: istio-eastwest, peering.peerd.io/issuer-sha256: da888a30dbf8094c7a51f8bb56b1817007dde167bd7739086b091033c8f81b98}
    labels: {topology.istio.io/cluster: mb, topology.istio.io/network: mb-net}
    name: istio-remote-peer-mb
    namespace: istio-system
  spec:
    addresses:
    - {type: IPAddress, value: 172.31.2.2}
    gatewayClassName: istio-remote
    listeners:
    - allowedRoutes:
        namespaces: {from: Same}
      name: cross-network
      port: 15008
      protocol: HBONE
      tls: {mode: Passthrough}
    - allowedRoutes:
        namespaces: {from: Same}
      name: xds-tls
      port: 15012
      protocol: TLS
      tls: {mode: Passthrough}
  status:
    addresses:
    - {type: IPAddress, value: 172.31.2.2}
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata:
    labels: {peerd.io/generated: 'true'}
    name: autogen-of-class-421250e142c2722a
    namespace: table
  spec:
    gatewayClassName: peerd-detour
    listeners:
    - allowedRoutes:
        namespaces: {from: Same}
      name: mesh
      port: 15008
      protocol: HBONE
  status:
    addresses:
    - {type: Hostname, value: autogen-of-class-421250e142c2722a.table.svc.cluster.local}
