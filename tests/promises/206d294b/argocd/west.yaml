# Cluster west: peerd 0.8.0 in mode addon, from `peerd join --generate`
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: peerd
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: '0'
    argocd.argoproj.io/compare-options: ServerSideDiff=true
  finalizers:
  - resources-finalizer.argocd.argoproj.io
spec:
  project: default
  source:
    repoURL: registry.example.com/charts
    chart: peerd
    targetRevision: 0.8.0
    helm:
      releaseName: peerd
      valuesObject:
        clusterId: west
        mode: addon
        network: west-net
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
  destination:
    server: https://kubernetes.default.svc
    namespace: istio-system
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
    - ServerSideApply=true
    - RespectIgnoreDifferences=true
    retry:
      limit: 10
      backoff:
        duration: 10s
        factor: 2
        maxDuration: 2m
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: peering
  namespace: argocd
  annotations:
    argocd.argoproj.io/sync-wave: '1'
    argocd.argoproj.io/compare-options: ServerSideDiff=true
  finalizers:
  - resources-finalizer.argocd.argoproj.io
spec:
  project: default
  source:
    repoURL: registry.example.com/charts
    chart: peering
    targetRevision: 0.8.0
    helm:
      releaseName: peering
      valuesObject:
        eastwest:
          cluster: west
          network: west-net
          create: true
          deployment:
            replicas: 2
  destination:
    server: https://kubernetes.default.svc
    namespace: istio-system
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
    - ServerSideApply=true
    - RespectIgnoreDifferences=true
    retry:
      limit: 10
      backoff:
        duration: 10s
        factor: 2
        maxDuration: 2m
---
apiVersion: networking.istio.io/v1beta1
kind: ProxyConfig
metadata:
  name: peerd-join
  namespace: istio-system
spec:
  environmentVariables:
    ISTIO_META_NETWORK: west-net
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: east
  namespace: istio-system
  labels:
    topology.istio.io/cluster: east
    topology.istio.io/network: east-net
  annotations:
    gateway.istio.io/service-account: istio-eastwest
    peering.peerd.io/issuer-sha256: c4d0ffcd21fb0ea608c2be523c0c2e7c8e1bfe9bd94ea0c98be013abb3bf8a57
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
