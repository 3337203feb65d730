proves: A taken-over name sends a port only to clusters that serve it.
covers: [conflicts, takeover]
clusters:
  east:
    - Service shop/reviews: {labels: {istio.io/global: "true"}, ports: [80, 90]}
    - Pods shop/reviews: 1
  west:
    - Service shop/reviews: {labels: {istio.io/global: "true"}}
    - Pods shop/reviews: 1
links: [east -> west]
ask:
  east calls reviews.shop.svc.cluster.local:80: east 1/2, west 1/2
  east calls reviews.shop.svc.cluster.local:90: east
