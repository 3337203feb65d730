"""Manifests of the proxies that istiod deploys and configures, with the fields that peerd reads."""

WAYPOINT = """\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: {name}, namespace: shop, labels: {{istio.io/waypoint-for: service}}}}
spec:
  gatewayClassName: istio-waypoint
  listeners: [{{name: mesh, port: 15008, protocol: HBONE}}]
status:
  addresses: [{{type: Hostname, value: {name}.shop.svc.cluster.local}}]
---
apiVersion: v1
kind: Service
metadata:
  name: {name}
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-name: {name}
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
spec:
  clusterIP: 10.96.0.77
  selector: {{gateway.networking.k8s.io/gateway-name: {name}}}
  ports: [{{name: status-port, port: 15021}}, {{name: mesh, port: 15008, appProtocol: all}}]
---
apiVersion: v1
kind: Pod
metadata:
  name: {name}-7c9d8b6f5-x2k9p
  namespace: shop
  labels:
    gateway.istio.io/managed: istio.io-mesh-controller
    gateway.networking.k8s.io/gateway-name: {name}
    gateway.networking.k8s.io/gateway-class-name: istio-waypoint
    istio.io/dataplane-mode: none
    sidecar.istio.io/inject: "false"
spec: {{nodeName: node-1, serviceAccountName: {name}}}
status:
  phase: Running
  podIP: {address}
  podIPs: [{{ip: {address}}}]
  conditions: [{{type: Ready, status: "True"}}]
"""


def waypoint_manifests(name: str, address: str) -> str:
    """Return a waypoint of namespace shop with one Pod, which is not captured by the CNI."""
    return WAYPOINT.format(name=name, address=address)
