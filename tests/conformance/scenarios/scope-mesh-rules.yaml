proves: serviceScopeConfigs of the mesh configuration decide by labels of Namespace and Service.
covers: [global services, D25, istio 58269]
clusters:
  west:
    - ConfigMap istio-system/istio:
        data:
          mesh: |
            serviceScopeConfigs:
            - namespaceSelector: {matchLabels: {team: shop}}
              servicesSelector: {matchExpressions: [{key: tier, operator: In, values: [public]}]}
              scope: GLOBAL
    - Namespace shop: {labels: {team: shop}}
    - Service shop/reviews: {labels: {tier: public}}
    - Pods shop/reviews: 1
    - Service shop/ledger: {labels: {tier: private}}
    - Service bank/reviews: {labels: {tier: public}}
  east: []
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: west
  east calls ledger.shop.mesh.internal: "error: the name does not resolve"
  east calls reviews.bank.mesh.internal: "error: the name does not resolve"
then:
  - step: a label of solo.io wins over rules
    change: {west: [Service shop/reviews: {labels: {tier: public, solo.io/service-scope: cluster}}]}
    ask: {east calls reviews.shop.mesh.internal: "error: the name does not resolve"}
