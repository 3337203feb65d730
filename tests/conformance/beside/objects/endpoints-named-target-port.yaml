start:
  west:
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
          name: web
        workloadSelector:
          labels:
            app: reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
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
          name: web
        workloadSelector:
          labels:
            app: reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
    WorkloadEntry/shop/autogen.west.shop.reviews.1307a38f:
      metadata:
        namespace: shop
        name: autogen.west.shop.reviews.1307a38f
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: west
          peering.peerd.io/gateway: istio-system/west
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        network: west
        weight: 1
        serviceAccount: reviews
