# Cluster east: peerd 0.12.0 in mode addon, from `peerd join --generate`
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: peerd-east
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
    targetRevision: 0.12.0
    helm:
      releaseName: peerd
      valuesObject:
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
        uninstall:
          hook: false
  destination:
    name: prod-east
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
  name: peering-east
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
    targetRevision: 0.12.0
    helm:
      releaseName: peering
      valuesObject:
        eastwest:
          cluster: east
          network: east-net
          create: true
          deployment:
            replicas: 2
        proxyConfig:
          create: true
          name: peerd-join
          namespace: istio-system
          environmentVariables:
            ISTIO_META_NETWORK: east-net
        remote:
          create: true
          items:
          - name: west
            cluster: west
            network: west-net
            addressType: IPAddress
            address: 203.0.113.1
            annotations:
              peering.peerd.io/issuer-sha256: 9d8dbefb541162c3aec1bb0fcba11a7b196dbea8dd0ea8f122a84069f860d9ef
            namespace: istio-system
  destination:
    name: prod-east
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
