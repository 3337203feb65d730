proves: A labelled ServiceEntry has a global name too, whose endpoints are its workloads, VMs among them.
covers: [names, machines, D28, istio 59401]
clusters:
  west:
    - ServiceEntry shop/legacy:
        labels: {solo.io/service-scope: global}
        hosts: [legacy.example.org]
        location: MESH_INTERNAL
        resolution: STATIC
        ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}]
        workloadSelector: {labels: {app: legacy}}
    - WorkloadEntry shop/vm-1:
        labels: {app: legacy, networking.istio.io/tunnel: http, solo.io/service-scope: global}
        annotations: {ambient.istio.io/redirection: enabled}
        address: 10.20.0.1
        serviceAccount: legacy
    - Pods shop/legacy: 1
  east: []
links: [east -> west]
ask:
  east calls legacy.shop.mesh.internal: west
  west calls legacy.shop.mesh.internal: west
  west calls legacy.example.org: west
  east calls legacy.example.org: "error: the name does not resolve"
then:
  - step: the label goes
    change:
      west:
        - ServiceEntry shop/legacy:
            hosts: [legacy.example.org]
            location: MESH_INTERNAL
            resolution: STATIC
            ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}]
            workloadSelector: {labels: {app: legacy}}
    ask:
      east calls legacy.shop.mesh.internal: "error: the name does not resolve"
  - step: an entry without endpoints cannot be global
    change:
      west:
        - ServiceEntry shop/legacy:
            labels: {solo.io/service-scope: global}
            hosts: [legacy.example.org]
            resolution: NONE
            ports: [{number: 80, name: http, protocol: HTTP}]
    ask:
      east calls legacy.shop.mesh.internal: "error: the name does not resolve"
