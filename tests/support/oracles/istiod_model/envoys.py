"""The endpoints of remote clusters and of WorkloadEntries that istiod's Envoys use."""

from collections import Counter
from fractions import Fraction

from peerd.model.kube.istio import ServiceEntry, WorkloadEntry
from tests.support.oracles.istiod_model.objects import Held
from tests.support.oracles.istiod_model.remote_clusters import NETWORK, host_of

_TLS_MODE = "security.istio.io/tlsMode"


def remote_endpoints(objects, remotes, host, port=80, *, sidecar=False):
    """Return the weight of each `address:port`. Our own Pods would each have the weight 1."""
    held = Held(tuple(objects), "istio-system")
    endpoints = [*_of_entries(held, remotes, host, port), *_of_clusters(remotes, host, port)]
    weights, direct = Counter(), {}
    for address, network, labels, weight, clusters in endpoints:
        if network in {"", held.network}:
            direct.setdefault(address, weight)  # Envoy keeps the first of two equal addresses
        elif not sidecar or labels.get(_TLS_MODE) == "istio":
            ways = [way for cluster in clusters for way in cluster.ways_of_envoys(network, sidecar=sidecar)]
            weights.update({way: Fraction(weight, len(ways)) for way in ways})
    return direct | weights


def _of_entries(held, remotes, host, number):
    for owner in held.all(ServiceEntry):
        port = next((port for port in owner.spec.ports if port.number == number), None)
        if host not in owner.spec.hosts or port is None or owner.spec.workload_selector is None:
            continue
        for entry in held.all(WorkloadEntry):
            meta, spec = entry.metadata, entry.spec
            is_selected = owner.spec.workload_selector.labels.items() <= meta.labels.items()
            if is_selected and meta.namespace == owner.metadata.namespace:
                target = spec.ports.get(port.name, port.target_port or number)
                yield f"{spec.address}:{target}", spec.network, meta.labels, spec.weight, remotes


def _of_clusters(remotes, host, number):
    for cluster in remotes:
        for service, part, endpoint, pod in cluster.endpoints():
            names = [port["name"] for port in service["spec"]["ports"] if port["port"] == number]
            labels = pod["metadata"]["labels"]
            for port in part["ports"]:
                if host_of(service) == host and port["name"] in names:
                    address = f"{endpoint['addresses'][0]}:{port['port']}"
                    yield address, labels.get(NETWORK, cluster.network), labels, 1, [cluster]
