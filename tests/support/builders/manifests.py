"""Manifests of small clusters: Services of namespace `shop`, their Pods, and Gateways to other clusters."""

import json

_REMOTE = """\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: peer-{cluster}
  namespace: istio-system
  labels: {{topology.istio.io/network: {network}, topology.istio.io/cluster: {cluster}}}
  annotations: {{gateway.istio.io/service-account: istio-eastwest}}
spec:
  gatewayClassName: istio-remote
  addresses: [{addresses}]
  listeners:
    - {{name: cross-network, port: 15008, protocol: HBONE, tls: {{mode: Passthrough}}}}
    - {{name: xds-tls, port: {port}, protocol: TLS, tls: {{mode: Passthrough}}}}
"""
_GATEWAY = """\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: istio-eastwest
  namespace: istio-system
  labels: {{topology.istio.io/network: {cluster}-net, istio.io/expose-istiod: "15012"}}
  annotations: {annotations}
spec:
  gatewayClassName: istio-eastwest
  addresses: [{addresses}]
  listeners:
    - {{name: cross-network, port: 15008, protocol: HBONE, tls: {{mode: Terminate}}}}
    - {{name: tls-passthrough, port: 15443, protocol: TLS, tls: {{mode: Passthrough}}}}
"""
_HOP_POD = """\
apiVersion: v1
kind: Pod
metadata:
  name: gateway-{address}
  namespace: istio-system
  labels: {{gateway.networking.k8s.io/gateway-name: istio-eastwest}}
spec:
  serviceAccountName: istio-eastwest
  containers: [{{name: envoy, ports: [{{name: hop, containerPort: 15007, protocol: TCP}}]}}]
status: {{phase: Running, podIP: {address}, conditions: [{{type: Ready, status: "True"}}]}}
"""
_SERVICE = """\
apiVersion: v1
kind: Service
metadata:
  name: {name}
  namespace: shop
  labels: {{{labels}}}
  creationTimestamp: "2026-01-10T06:00:00Z"
spec:
  clusterIP: 10.96.0.{number}
  selector: {{app: {name}}}
  ports: [{{name: http, port: 80, targetPort: 8080}}]
"""
_POD = """\
apiVersion: v1
kind: Pod
metadata:
  name: {name}-{number}
  namespace: shop
  labels: {{app: {name}}}
  annotations: {{ambient.istio.io/redirection: enabled}}
spec: {{nodeName: node-1, serviceAccountName: {name}}}
status:
  phase: Running
  podIP: {address}
  podIPs: [{{ip: {address}}}]
  conditions: [{{type: Ready, status: "{ready}"}}]
"""


def remote_gateway(cluster, addresses, port, *, network=""):
    """Return the istio-remote Gateway `peer-<cluster>`. The peer's control plane is on *port*."""
    return _REMOTE.format(
        cluster=cluster, network=network or f"{cluster}-net", addresses=address_list(addresses), port=port
    )


def own_gateway(cluster, addresses, annotations=None):
    return _GATEWAY.format(
        cluster=cluster, addresses=address_list(addresses), annotations=json.dumps(annotations or {})
    )


def hop_pod(address):
    """Return a ready Pod of `own_gateway` that has the port of the local hop."""
    return _HOP_POD.format(address=address)


def service(name, number, *, everywhere):
    """Return Service `shop/<name>` at 10.96.0.*number*. With *everywhere* it is global."""
    labels = "solo.io/service-scope: global" if everywhere else ""
    return _SERVICE.format(name=name, number=number, labels=labels)


def pod(name, number, address, *, ready=True):
    return _POD.format(name=name, number=number, address=address, ready=ready)


def address_list(addresses):
    return ", ".join(f"{{type: IPAddress, value: {each}}}" for each in addresses)
