# Cluster east: peerd 0.12.0 in mode addon, from `peerd join --generate`
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: HelmRepository
metadata:
  name: peerd-charts
  namespace: flux-system
spec:
  url: oci://registry.example.com/charts
  type: oci
  interval: 1h
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: peerd
  namespace: flux-system
spec:
  interval: 10m
  releaseName: peerd
  targetNamespace: istio-system
  storageNamespace: istio-system
  chart:
    spec:
      chart: peerd
      version: 0.12.0
      sourceRef:
        kind: HelmRepository
        name: peerd-charts
  install:
    crds: CreateReplace
    disableTakeOwnership: true
    strategy:
      name: RetryOnFailure
      retryInterval: 1m
  upgrade:
    crds: CreateReplace
    disableTakeOwnership: true
    strategy:
      name: RetryOnFailure
      retryInterval: 1m
  driftDetection:
    mode: enabled
  values:
    clusterId: east
    mode: addon
    network: east-net
    trustDomain: ''
    caAddress: ''
    revision: ''
    image:
      repository: peerd
      tag: '1'
    clusterDomain: cluster.local
    settings:
      ca-cluster-id: Kubernetes
    replicas: 2
    size: medium
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: peering
  namespace: flux-system
spec:
  dependsOn:
  - name: peerd
  interval: 10m
  releaseName: peering
  targetNamespace: istio-system
  storageNamespace: istio-system
  chart:
    spec:
      chart: peering
      version: 0.12.0
      sourceRef:
        kind: HelmRepository
        name: peerd-charts
  install:
    crds: CreateReplace
    disableTakeOwnership: true
    strategy:
      name: RetryOnFailure
      retryInterval: 1m
  upgrade:
    crds: CreateReplace
    disableTakeOwnership: true
    strategy:
      name: RetryOnFailure
      retryInterval: 1m
  driftDetection:
    mode: enabled
  values:
    eastwest:
      cluster: east
      network: east-net
      create: true
      deployment:
        replicas: 2
---
apiVersion: networking.istio.io/v1beta1
kind: ProxyConfig
metadata:
  name: peerd-join
  namespace: istio-system
spec:
  environmentVariables:
    ISTIO_META_NETWORK: east-net
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: west
  namespace: istio-system
  labels:
    topology.istio.io/cluster: west
    topology.istio.io/network: west-net
  annotations:
    gateway.istio.io/service-account: istio-eastwest
    peering.peerd.io/issuer-sha256: 9d8dbefb541162c3aec1bb0fcba11a7b196dbea8dd0ea8f122a84069f860d9ef
spec:
  gatewayClassName: istio-remote
  addresses:
  - type: IPAddress
    value: 203.0.113.1
  listeners:
  - name: cross-network
    port: 15008
    protocol: HBONE
    tls:
      mode: Passthrough
  - name: xds-tls
    port: 15012
    protocol: TLS
    tls:
      mode: Passthrough
