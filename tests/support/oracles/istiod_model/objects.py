"""Lookups in the objects of one cluster."""

import msgspec
import yaml

from peerd.model.address import GatewayAddress, Locality, NamespacedHostname, NetworkAddress, parse_ip
from peerd.model.kube.core import ConfigMap, Namespace, Node
from peerd.model.kube.gateway import Gateway
from peerd.model.kube.meta import LabelSelector


class Held:
    """All objects of a cluster. `network` is the network of the system namespace."""

    def __init__(self, objects, system):
        self._objects = objects
        self.namespaces = {each.metadata.name: each for each in self.all(Namespace)}
        self.nodes = {node.metadata.name: node for node in self.all(Node)}
        self.gateways = {str(each.key): each for each in self.all(Gateway)}
        maps = {str(config.key): config.data.get("mesh", "") for config in self.all(ConfigMap)}
        self.mesh = yaml.safe_load(maps.get(f"{system}/istio", "")) or {}
        self.trust_domain = self.mesh.get("trustDomain", "cluster.local")
        own = self.namespaces.get(system)
        self.network = "" if own is None else own.metadata.labels.get("topology.istio.io/network", "")

    def is_global(self, service):
        """Judge a Service's metadata by `serviceScopeConfigs`, by default that of the ambient profile."""
        if "serviceScopeConfigs" not in self.mesh:
            return service.labels.get("istio.io/global") == "true"
        namespace = self.namespaces.get(service.namespace)
        labels = {
            "servicesSelector": service.labels,
            "namespaceSelector": namespace.metadata.labels if namespace else {},
        }
        return any(
            all(
                msgspec.convert(rule.get(name, {}), LabelSelector).matches(own)
                for name, own in labels.items()
            )
            for rule in self.mesh["serviceScopeConfigs"]
            if rule.get("scope") == "GLOBAL"
        )

    def all(self, kind):
        return [obj for obj in self._objects if isinstance(obj, kind)]


def gateway_address(namespace, network, value, port):
    """Return a gateway's address. An IP address belongs to *network*, and a host name to *namespace*."""
    ip = parse_ip(value)
    if ip is None:
        return GatewayAddress(NamespacedHostname(namespace, value), port)
    return GatewayAddress(NetworkAddress(network, ip), port)


def locality_of(node):
    labels = {} if node is None else node.metadata.labels
    locality = Locality(
        labels.get("topology.kubernetes.io/region", ""),
        labels.get("topology.kubernetes.io/zone", ""),
        labels.get("topology.istio.io/subzone", ""),
    )
    return None if locality == Locality() else locality
