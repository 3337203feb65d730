proves: Virtual machines that a global Service selects answer beside its Pods, by their weight and under their own account.
covers: [global services, machines, D27, endpoints, identity]
clusters:
  west:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
    - WorkloadEntry shop/vm:
        annotations: {ambient.istio.io/redirection: enabled}
        address: 192.0.2.7
        labels: {app: reviews}
        serviceAccount: reviews-vm
        weight: 3
    # Other clusters cannot reach a Pod without a ztunnel. The Service's status says so.
    - WorkloadEntry shop/bare: {address: 192.0.2.8, labels: {app: reviews}}
  east:
    - Service shop/reviews: {labels: {solo.io/service-scope: global}}
    - Pods shop/reviews: 1
links: [east -> west]
ask:
  east calls reviews.shop.mesh.internal: east
then:
  - step: east's own are gone
    change: {east: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: only the machines are left in west
    change: {west: [Pods shop/reviews: 0]}
    ask: {east calls reviews.shop.mesh.internal: west}
  - step: and the one that could be reached goes
    change: {west: [Gone WorkloadEntry shop/vm]}
    ask: {east calls reviews.shop.mesh.internal: "error: no healthy endpoint"}
