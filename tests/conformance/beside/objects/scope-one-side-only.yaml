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
            peering.peerd.io/entry: autogen.shop.reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
    WorkloadEntry/shop/autogen.west.shop.reviews.1307a38f:
      metadata:
        namespace: shop
        name: autogen.west.shop.reviews.1307a38f
        labels:
          istio.io/use-waypoint: none
          peering.peerd.io/entry: autogen.shop.reviews
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: west
          peering.peerd.io/gateway: istio-system/west
      spec:
        network: west
        weight: 1
        serviceAccount: reviews
west fails, and nobody stands in:
  west: {}
  east:
    WorkloadEntry/shop/autogen.west.shop.reviews.1307a38f: null
the label on both sides:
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
          name: global-service-port-80
          targetPort: 8080
        workloadSelector:
          labels:
            app: reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
    WorkloadEntry/shop/autogen.east.shop.reviews.d3a51cab:
      metadata:
        namespace: shop
        name: autogen.east.shop.reviews.d3a51cab
        labels:
          app: reviews
          istio.io/use-waypoint: none
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: east
          peering.peerd.io/gateway: istio-system/east
          argocd.argoproj.io/sync-options: Prune=false,Delete=false
          argocd.argoproj.io/compare-options: IgnoreExtraneous
      spec:
        network: east
        weight: 1
        serviceAccount: reviews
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
