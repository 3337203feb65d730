"""The endpoints that istiod's Envoys use."""

from collections import Counter, defaultdict
from fnmatch import fnmatchcase
from fractions import Fraction
from typing import Any, NamedTuple

from peerd.model.address import Locality, Mode, Workload, WorkloadStatus, ip_text
from peerd.model.generated import SECOND_PREFIX
from peerd.model.kube.core import Pod, Service
from peerd.model.kube.istio import ServiceEntry, WorkloadEntry
from tests.support.oracles.istiod_model.destination_rules import grouped
from tests.support.oracles.istiod_model.objects import Held
from tests.support.oracles.istiod_model.remote_clusters import NETWORK, host_of

_TLS_MODE = "security.istio.io/tlsMode"
_CLUSTER = "topology.istio.io/cluster"
_PLACE = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"


class _Endpoint(NamedTuple):
    address: str
    network: str
    locality: str
    labels: dict[str, str]
    weight: int
    clusters: list[Any]  # whose gateways it may use
    cluster: str = "east"  # istiod takes a WorkloadEntry for one of its own cluster

    def has(self, labels):
        own = dict(zip(_PLACE, self.locality.split("/"), strict=False))
        return labels.items() <= (self.labels | own | {_CLUSTER: self.cluster}).items()


def remote_endpoints(objects, remotes, host, port=80, *, sidecar=False):
    """Return the weight of each `address:port`. Our own Pods would each have the weight 1."""
    return Envoys(objects, remotes).remote(host, port, sidecar=sidecar)


class Envoys:
    def __init__(self, objects, remotes):
        self._held = held = Held(tuple(objects), "istio-system")
        self._services = {f"{s.key.name}.{s.key.namespace}.svc.cluster.local": s for s in held.all(Service)}
        self._entries = {
            host: entry for entry in reversed(held.all(ServiceEntry)) for host in entry.spec.hosts
        }
        self._pods = {(pod.key.namespace, pod.key.name): pod.metadata.labels for pod in held.all(Pod)}
        self._endpoints = defaultdict(list)
        for host, port, endpoint in (*_of_entries(held, remotes), *_of_clusters(held, remotes)):
            self._endpoints[host, port].append(endpoint)

    def endpoints(self, records, host, port, caller):
        """Like `remote`, with our own Pods. *records* are what ztunnels get."""
        own = self._services.get(host) or self._entries[host]
        service = records[f"{own.key.namespace}/{host}"]
        if caller == "sidecar" and not service.addresses:
            return {}  # it keeps the address that the app has chosen
        wants_waypoint = own.metadata.labels.get("istio.io/ingress-use-waypoint") == "true"
        # Istiod 1.30 forgets that label when it adds the identities of another network.
        is_forgotten = host in self._services and service.subject_alt_names
        if caller == "ingress" and wants_waypoint and service.waypoint and not is_forgotten:
            host, port = service.waypoint.destination.hostname, service.waypoint.hbone_mtls_port
        ours = {pod.address: 1 for pod in self._ours(records, service, host, port)}
        return ours | self.remote(host, port, sidecar=caller == "sidecar")

    def preferred(self, records, service, port, place, subset=None):
        """Return the endpoints of the best priority, for a waypoint or an ingress gateway in *place*."""
        groups = self.groups(records, service, port, place, subset or {}, policy={})
        best = min((group.priority for group in groups), default=0)
        return _kept(member for group in groups if group.priority == best for member in group.members)

    def groups(self, records, service, port, place, subset, *, policy):
        """Return all that such an Envoy gets for the labels of a *subset*, with this traffic *policy*."""
        host = service.hostname
        ours = self._ours(records, service, host, port)
        every = (*self._endpoints[host, port], *ours, *self._repeated(host, ours))
        listed = self._listed([endpoint for endpoint in every if endpoint.has(subset)], sidecar=False)
        labels = {NETWORK: self._held.network, **dict(zip(_PLACE, (place.region, place.zone), strict=True))}
        prefers = service.load_balancing and service.load_balancing.mode is Mode.FAILOVER
        return grouped(listed, policy, _text(place), labels, [*labels] if prefers else [])

    def remote(self, host, port, *, sidecar):
        listed = self._listed(self._endpoints[host, port], sidecar=sidecar)
        return _kept((to.address, to.weight) for to in listed)

    def _ours(self, records, service, host, port):
        return [
            _Endpoint(
                f"{ip_text(pod.addresses[0])}:{to.target_port}",
                "",
                _text(pod.locality),
                self._pods[pod.namespace, pod.name],
                1,
                [],
            )
            for pod in records.values()
            if isinstance(pod, Workload) and (pod.namespace, pod.name) in self._pods
            if pod.status is WorkloadStatus.HEALTHY or service.publishes_unready
            for entry in pod.services
            for to in entry.ports
            if entry.service.endswith(f"/{host}") and to.service_port == port
        ]

    def _repeated(self, host, pods):
        """Yield the Service's WorkloadEntries for our *pods*. They add only to their locality's weight."""
        own, by_ip = self._services.get(host), {pod.address.rpartition(":")[0]: pod for pod in pods}
        for entry in self._held.all(WorkloadEntry) if own and own.spec.selector else ():
            pod, labels = by_ip.get(entry.spec.address), entry.metadata.labels
            if pod and own.spec.selector.items() <= labels.items():
                yield pod._replace(labels=labels, weight=entry.spec.weight or 1)

    def _listed(self, endpoints, *, sidecar):
        """Istiod sends each locality apart, in sort order. A gateway stands for the endpoints behind it."""
        for locality in sorted({endpoint.locality for endpoint in endpoints}):
            gateways, behind, seen = Counter(), Counter(), set()
            for to in (endpoint for endpoint in endpoints if endpoint.locality == locality):
                if to.network in {"", self._held.network}:
                    if to.cluster == "east" or to.address not in seen:  # a mirror's slices give it only once
                        yield to._replace(labels=to.labels | {NETWORK: self._held.network})
                    seen.update([to.address] * (to.cluster != "east"))
                elif not sidecar or to.labels.get(_TLS_MODE) == "istio":
                    behind[to.network, tuple(to.clusters)] += to.weight
            for (network, clusters), weight in behind.items():
                ways = [way for c in clusters for way in c.ways_of_envoys(network, sidecar=sidecar)]
                gateways.update({way: Fraction(weight, len(ways)) for way in ways})
            yield from (_Endpoint(way, "", locality, {}, weight, []) for way, weight in gateways.items())


def _kept(members):
    """Envoy keeps the first of two equal addresses."""
    kept = {}
    for address, weight in members:
        kept.setdefault(address, weight)
    return kept


def _text(locality):
    return locality.path if locality and locality != Locality() else ""


def _of_entries(held, remotes):
    entries = held.all(WorkloadEntry)
    for owner in held.all(ServiceEntry):
        selected = [
            (entry.metadata.labels, entry.spec)
            for entry in (entries if owner.spec.workload_selector else ())
            if owner.spec.workload_selector.labels.items() <= entry.metadata.labels.items()
            if entry.key.namespace == owner.key.namespace
        ]
        inline = owner.spec.endpoints if owner.key.name.startswith(SECOND_PREFIX) else ()
        for labels, spec in (*selected, *((spec.labels, spec) for spec in inline)):
            for port in owner.spec.ports:
                address = f"{spec.address}:{spec.ports.get(port.name, port.target_port or port.number)}"
                endpoint = _Endpoint(address, spec.network, spec.locality, labels, spec.weight or 1, remotes)
                yield from ((host, port.number, endpoint) for host in owner.spec.hosts)


def _of_clusters(held, remotes):
    for cluster in remotes:
        for service, part, endpoint, pod in cluster.endpoints():
            host, labels = host_of(service), pod["metadata"]["labels"]
            numbers = {port["name"]: port["port"] for port in service["spec"]["ports"]}
            place = labels.get(NETWORK, cluster.network), labels.get("topology.istio.io/locality", "")
            for port in part["ports"]:
                if port["name"] in numbers and not _is_cluster_local(held, host):
                    address = f"{endpoint['addresses'][0]}:{port['port']}"
                    found = _Endpoint(address, *place, labels, 1, [cluster], cluster.name)
                    yield host, numbers[port["name"]], found


def _is_cluster_local(held, host):
    rules = {
        pattern: rule.get("settings", {}).get("clusterLocal")
        for rule in held.mesh.get("serviceSettings", ())
        for pattern in rule["hosts"]
        if fnmatchcase(host, pattern)
    }
    return rules.get(host, rules.get(max(rules, key=len, default="")))
