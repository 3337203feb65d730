start:
  near:
    ServiceEntry/shop/autogen.shop.reviews:
      metadata:
        namespace: shop
        name: autogen.shop.reviews
        labels:
          istio.io/use-waypoint: none
          peerd.io/generated: 'true'
        annotations:
          peering.peerd.io/service: shop/reviews
          networking.istio.io/traffic-distribution: PreferClose
      spec:
        hosts:
        - reviews.shop.mesh.internal
        location: MESH_INTERNAL
        resolution: STATIC
        ports:
        - number: 80
          name: global-service-port-80
          targetPort: 8080
        workloadSelector:
          labels:
            app: reviews
  far:
    ServiceEntry/shop/autogen.shop.reviews:
      metadata:
        namespace: shop
        name: autogen.shop.reviews
        labels:
          istio.io/use-waypoint: none
          peerd.io/generated: 'true'
        annotations:
          peering.peerd.io/service: shop/reviews
          networking.istio.io/traffic-distribution: PreferClose
      spec:
        hosts:
        - reviews.shop.mesh.internal
        location: MESH_INTERNAL
        resolution: STATIC
        ports:
        - number: 80
          name: global-service-port-80
          targetPort: 8080
        workloadSelector:
          labels:
            app: reviews
  east:
    ServiceEntry/shop/autogen.shop.reviews:
      metadata:
        namespace: shop
        name: autogen.shop.reviews
        labels:
          istio.io/use-waypoint: none
          peerd.io/generated: 'true'
        annotations:
          peering.peerd.io/service: shop/reviews
          networking.istio.io/traffic-distribution: PreferClose
      spec:
        hosts:
        - reviews.shop.mesh.internal
        location: MESH_INTERNAL
        resolution: STATIC
        ports:
        - number: 80
          name: global-service-port-80
          targetPort: 8080
        workloadSelector:
          labels:
            app: reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
    WorkloadEntry/shop/autogen.far.shop.reviews.4b910a7d:
      metadata:
        namespace: shop
        name: autogen.far.shop.reviews.4b910a7d
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: far
          peering.peerd.io/gateway: istio-system/far
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        network: far
        weight: 2
        serviceAccount: reviews
    WorkloadEntry/shop/autogenflat.near.shop.reviews-0.e9c3e9e547a4:
      metadata:
        namespace: shop
        name: autogenflat.near.shop.reviews-0.e9c3e9e547a4
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: near
          peering.peerd.io/gateway: istio-system/near
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        address: 10.0.1.1
        network: flat
        weight: 1
        serviceAccount: reviews
    WorkloadEntry/shop/autogenflat.near.shop.reviews-1.71cef948d6c0:
      metadata:
        namespace: shop
        name: autogenflat.near.shop.reviews-1.71cef948d6c0
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: near
          peering.peerd.io/gateway: istio-system/near
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        address: 10.0.1.2
        network: flat
        weight: 1
        serviceAccount: reviews
our own network is empty:
  near: {}
  far: {}
  east:
    WorkloadEntry/shop/autogenflat.near.shop.reviews-0.e9c3e9e547a4: null
    WorkloadEntry/shop/autogenflat.near.shop.reviews-1.71cef948d6c0: null
the neighbour is back:
  near: {}
  far: {}
  east:
    WorkloadEntry/shop/autogenflat.near.shop.reviews-0.e9c3e9e547a4:
      metadata:
        namespace: shop
        name: autogenflat.near.shop.reviews-0.e9c3e9e547a4
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: near
          peering.peerd.io/gateway: istio-system/near
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        address: 10.0.1.1
        network: flat
        weight: 1
        serviceAccount: reviews
