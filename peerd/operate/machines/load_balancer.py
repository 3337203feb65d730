"""Finds the load balancer through which machines reach their control plane."""

from collections.abc import Callable, Mapping, Sequence
from ipaddress import ip_address

from peerd.kube.resources import SERVICE
from peerd.model import balancers
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import find_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.install.running_istio import Istio
from peerd.operate.machines.istiod import GUIDE
from peerd.operate.trees import Tree, key_of
from peerd.transport.address import join_address

_XDS_PORTS = ("xds", "tls-xds", 15012)


async def of_peerd(cluster: Cluster, namespace: str) -> str:
    """Return `HOST:PORT` of the load balancer through which ztunnels reach peerd; raises NotDoneError."""
    pods = [replica.tree["metadata"].get("labels") or {} for replica in await find_replicas(cluster)]
    inside = "istiod"
    for service, address in await _services(cluster, namespace, pods):
        if address:
            return address
        inside = service["metadata"]["name"]
    raise NotDoneError(
        f"context {cluster.context}: no load balancer leads to peerd's port for ztunnels; make one"
        f" (kubectl {cluster.option} expose service {inside} --namespace {namespace} --name machines"
        " --type LoadBalancer --port 443 --target-port xds), or give --control-plane HOST:PORT"
    )


async def of_istiod(cluster: Cluster, istio: Istio, say: Callable[[str], None]) -> str:
    """Return `HOST:PORT` of istiod's load balancer, a private one if there is one; raises NotDoneError."""
    pods = [tree["spec"]["template"]["metadata"]["labels"] for tree in istio.istiods]
    exposed = [
        (tree, address) for tree, address in await _services(cluster, istio.namespace, pods) if address
    ]
    if not exposed:
        raise NotDoneError(
            f"context {cluster.context}: no load balancer with an address leads to istiod's port 15012; make"
            f" a private one ({GUIDE}#connect-a-machine), or give --control-plane HOST:PORT"
        )
    service, address = max(exposed, key=lambda each: _is_private(each[0]))
    if not _is_private(service):
        say(f"Warning: Service {key_of(service)} may open istiod TO THE INTERNET; make it private ({GUIDE})")
    return address


async def _services(
    cluster: Cluster, namespace: str, pods: Sequence[Mapping[str, str]]
) -> list[tuple[Tree, str]]:
    """Return the Services for the xDS port of Pods with these labels, each with its outside address or ""."""
    found = []
    for service in await cluster.client.list(SERVICE, namespace):
        spec, ingress = service["spec"], _ingress(service)
        selector = (spec.get("selector") or {}).items()
        ports = [port["port"] for port in spec.get("ports") or () if port.get("targetPort") in _XDS_PORTS]
        if ports and selector and any(selector <= each.items() for each in pods):
            host = ingress.get("ip") or ingress.get("hostname")
            found.append((service, join_address(host, ports[0]) if host else ""))
    return found


def _ingress(service: Tree) -> Tree:
    return next(iter((service.get("status") or {}).get("loadBalancer", {}).get("ingress") or ()), {})


def _is_private(service: Tree) -> bool:
    """Return whether a load balancer is private: by its address, or without one by its annotations."""
    if address := _ingress(service).get("ip"):
        return not ip_address(address).is_global
    annotations = service["metadata"].get("annotations") or {}
    return bool(balancers.internal_marks(annotations)) and not balancers.is_internet_facing(annotations)
