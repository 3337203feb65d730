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
        weight: 2
        serviceAccount: reviews
the local Service is deleted:
  west: {}
  east:
    ServiceEntry/shop/autogen.svc.shop.reviews:
      metadata:
        namespace: shop
        name: autogen.svc.shop.reviews
        labels:
          istio.io/use-waypoint: none
          peerd.io/generated: 'true'
        annotations:
          peering.peerd.io/service: shop/reviews
          networking.istio.io/traffic-distribution: PreferClose
      spec:
        hosts:
        - reviews.shop.svc.cluster.local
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
the peer is out of touch:
  west: {}
  east: {}
the Service is back without the label:
  west: {}
  east:
    ServiceEntry/shop/autogen.svc.shop.reviews: null
and deleted again:
  west: {}
  east: {}
it asks once more, and is deleted:
  west: {}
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
        weight: 2
        serviceAccount: reviews
deleted:
  west: {}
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
    ServiceEntry/shop/autogen.svc.shop.reviews:
      metadata:
        namespace: shop
        name: autogen.svc.shop.reviews
        labels:
          istio.io/use-waypoint: none
          peerd.io/generated: 'true'
        annotations:
          peering.peerd.io/service: shop/reviews
          networking.istio.io/traffic-distribution: Any
      spec:
        hosts:
        - reviews.shop.svc.cluster.local
        location: MESH_INTERNAL
        resolution: STATIC
        ports:
        - number: 80
          name: global-service-port-80
          targetPort: 8080
        workloadSelector:
          labels:
            peering.peerd.io/entry-local: autogen.svc.shop.reviews
        subjectAltNames:
        - spiffe://cluster.local/ns/shop/sa/reviews
    WorkloadEntry/shop/autogen.west.shop.reviews.1307a38f:
      metadata:
        namespace: shop
        name: autogen.west.shop.reviews.1307a38f
        labels:
          istio.io/use-waypoint: none
          peering.peerd.io/entry: autogen.shop.reviews
          peering.peerd.io/entry-local: autogen.svc.shop.reviews
          security.istio.io/tlsMode: disabled
          peerd.io/generated: 'true'
        annotations:
          ambient.istio.io/redirection: enabled
          peering.peerd.io/cluster: west
          peering.peerd.io/gateway: istio-system/west
      spec:
        network: west
        weight: 2
        serviceAccount: reviews
no peer has the name:
  west:
    ServiceEntry/shop/autogen.shop.reviews: null
  east:
    ServiceEntry/shop/autogen.shop.reviews: null
    ServiceEntry/shop/autogen.svc.shop.reviews: null
    WorkloadEntry/shop/autogen.west.shop.reviews.1307a38f: null
the peer has it again:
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
        weight: 2
        serviceAccount: reviews
