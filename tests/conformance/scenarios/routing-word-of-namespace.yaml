proves: The Namespace's annotation counts where the Service says nothing, and the field wins over all.
covers: [routing, D26]
clusters:
  west:
    - Namespace shop: {annotations: {networking.istio.io/traffic-distribution: Any}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Service shop/ledger:
        labels: {solo.io/service-scope: global}
        annotations: {networking.istio.io/traffic-distribution: Any}
        trafficDistribution: PreferClose
    - Pods shop/ledger: 1
  east:
    - Namespace shop: {annotations: {networking.istio.io/traffic-distribution: Any}}
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - Service shop/ledger: {labels: {solo.io/service-scope: global}, trafficDistribution: PreferClose}
    - Pods shop/ledger: 1
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: east 1/2, west 1/2
  east calls ledger.shop.mesh.internal: east
