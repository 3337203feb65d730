proves: Clusters of unlike cluster domains share the global name; takeover is refused and told.
covers: [global services, D25, takeover]
clusters:
  west:
    domain: west.local
    objects:
      - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
      - Pods shop/reviews: 1
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global-only}}
    - Pods shop/reviews: 0
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls reviews.shop.svc.cluster.local: "error: no healthy endpoint"
