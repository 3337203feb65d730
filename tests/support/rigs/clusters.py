"""Runs the derivation of several clusters. Each imports the others' exports directly, without a network."""

from typing import Any

import msgspec

from peerd.derive.addresses import choose_allocation
from peerd.model.address import Service, Workload
from peerd.model.changes import (
    AllocationChange,
    Change,
    ImportChange,
    ImportedWorkloadChange,
    ObjectChange,
    PeerChange,
    TakeoverChange,
)
from peerd.model.federation import Allocation, FederatedService, Freshness, PeerView
from peerd.model.kube.attached import ATTACHED_KINDS, ISTIO_GATEWAY
from peerd.model.kube.kinds import KINDS_BY_NAME
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.problems.waypoints import WaypointProblem
from peerd.modes import new_world
from peerd.publish.generated_manifests import manifest, written_weight
from tests.support.builders import kube_objects
from tests.support.oracles.advice import needs_istiod
from tests.support.oracles.ztunnel_rules import world_violations
from tests.support.rigs.worlds import Seen, finish

CREATED = "2026-01-01T00:00:00Z"
Exports = tuple[dict[str, FederatedService], dict[str, Workload]]


class Cluster(Seen):
    """One cluster: its `World`, all derived results (`Seen`), and the addresses of its global names."""

    def __init__(self, cluster_id, objects=(), **settings):
        super().__init__()
        self.world = new_world(Settings(cluster_id=cluster_id, **settings))
        self._has_global_names = settings.get("global_names", True) and not settings.get("only_asked_names")
        self.inputs: list[Change] = []  # every change that was ever applied
        self.changed: set[str] = set()  # the services and workloads that the last `apply` changed
        self._allocations: dict[str, Allocation] = {}
        self.writes = True  # the API server takes the generated objects
        self._recorded: dict[str, Any] = {}
        self._imported: dict[str, Exports] = {}
        self.apply(objects)

    def apply(self, changes, *, allocate=True):
        """Derive, allocate addresses for new global names, and check the result against ztunnel's rules."""
        self.changed = set()
        queue = list(changes)
        while True:
            self.inputs += queue
            self.world.apply(queue)
            commit = finish(self.world)
            self.changed |= {name for name, _ in commit.addresses}
            self.take(commit)
            queue = [*(self._allocate() if allocate else ()), *self._record(), *self._write(commit)]
            if not queue and self.world.idle:
                break
        assert not self.violations(), self.violations()
        if self.world.mesh.settings.lacks_istiod:
            assert self.useless_fixes() == []

    def useless_fixes(self):
        """Return the problems whose fix needs an istiod. Those of a running waypoint do not count."""
        useless = [each for each in self.diagnostics.values() if needs_istiod(each.fix)]
        if useless and any(each.waypoint for each in self.addresses.values()):
            return [each for each in useless if not WaypointProblem.has(each)]
        return useless

    def violations(self):
        found = world_violations(self.addresses.values(), self.policies.values(), network=self.network)
        # Without global names, no ztunnel gets these records, and the global name only marks exported Pods.
        return [text for text in found if self._has_global_names or "internal, which is not sent" not in text]

    def _record(self):
        """Return the changes to takeovers since the last call, as a running peerd would."""
        before, self._recorded = self._recorded, dict(self.takeovers)
        gone = [TakeoverChange(name, None) for name in before.keys() - self.takeovers.keys()]
        new = [item for item in sorted(self.takeovers.items()) if before.get(item[0]) != item[1]]
        return gone + [TakeoverChange(name, takeover) for name, takeover in new]

    def _write(self, commit):
        """Return what a running peerd would read back of the objects that it has written."""
        read = (written_weight(key, record and manifest(record)) for key, record in commit.generated)
        return filter(None, read) if self.writes else ()

    def _allocate(self):
        known, wanted = self._allocations, self.wanted_hosts
        taken = {address for allocation in known.values() for address in (allocation.ipv4, allocation.ipv6)}
        new = sorted(wanted.keys() - known.keys())
        gone = sorted(known.keys() - wanted.keys())
        for host in new:
            allocation = choose_allocation(host, wanted[host], taken)
            taken |= {allocation.ipv4, allocation.ipv6}
            known[host] = allocation
        for host in gone:
            del known[host]
        return [AllocationChange(host, known.get(host)) for host in (*new, *gone)]

    def pull(self, gateway, peer, freshness=Freshness.FRESH):
        """Import all exports of *peer* through the istio-remote Gateway `istio-system/<gateway>`."""
        key = ObjectKey("istio-system", gateway)
        before, now = self._imported.get(gateway, ({}, {})), exports_to(self, peer)
        self._imported[gateway] = now
        view = PeerChange(key, PeerView(key, peer.info, freshness))
        self.apply([view, *withdrawals(key, before, now), *imports(key, now)])

    def service(self, name):
        record = self.addresses[name]
        assert isinstance(record, Service)
        return record

    def workloads_of(self, service):
        """Return the Workloads of a Service, sorted by uid. *service* is the resource name."""
        workloads = [record for record in self.addresses.values() if isinstance(record, Workload)]
        members = [
            record for record in workloads if any(entry.service == service for entry in record.services)
        ]
        return sorted(members, key=lambda record: record.uid)


def exports_to(home, peer):
    """Return what *peer* sends to *home*, if no export names it: services and, on one network, endpoints."""
    services = {name: each for name, each in peer.exports.items() if each.audience is None}
    if peer.info is None or home.info is None or peer.info.network != home.info.network:
        return services, {}
    same_segment = peer.info.segment == home.info.segment
    return services, dict(peer.segment_flat_exports if same_segment else peer.flat_exports)


def imports(key, exports):
    services, workloads = (sorted(each.items()) for each in exports)
    return [
        *(ImportChange(key, name, record) for name, record in services),
        *(ImportedWorkloadChange(key, uid, record) for uid, record in workloads),
    ]


def withdrawals(key, before, now=({}, {})):
    services, workloads = (sorted(old.keys() - new.keys()) for old, new in zip(before, now, strict=True))
    return [
        *(ImportChange(key, name, None) for name in services),
        *(ImportedWorkloadChange(key, uid, None) for uid in workloads),
    ]


def put(kind, tree):
    """Return an `ObjectChange` that creates or updates an object. The manifest needs `metadata.name`."""
    is_istios = kind == "Gateway" and tree.get("apiVersion", "").startswith(ISTIO_GATEWAY.group)
    known = ISTIO_GATEWAY if is_istios else (KINDS_BY_NAME | ATTACHED_KINDS)[kind]
    obj = msgspec.convert(tree, known.type)
    return ObjectChange(known.name, obj.key, obj)


def put_all(*trees):
    """Return a `put` for each manifest, by its own kind."""
    return [put(tree["kind"], tree) for tree in trees]


def gone(kind, namespace, name):
    return ObjectChange(kind, ObjectKey(namespace, name), None)


def namespace(name, labels=None):
    return put("Namespace", kube_objects.namespace(name, labels))


def system(network, labels=None):
    return namespace("istio-system", {"topology.istio.io/network": network, **(labels or {})})


def service(name, labels=None, *, created=CREATED, **options):
    return put("Service", kube_objects.service(name, labels, created=created, **options))


def pod(name, app, ip, *, node="", **options):
    return put("Pod", kube_objects.pod(name, app, ip, node=node, **options))


def sidecar(name, app, ip):
    """Return a running Pod of namespace shop with a sidecar that also accepts HBONE."""
    tree = kube_objects.pod(name, app, ip)
    tree["metadata"]["labels"] |= {"security.istio.io/tlsMode": "istio", "networking.istio.io/tunnel": "http"}
    tree["metadata"]["annotations"] = {"sidecar.istio.io/status": "{}"}
    return put("Pod", tree)


def node(name, region, zone):
    labels = {"topology.kubernetes.io/region": region, "topology.kubernetes.io/zone": zone}
    return put("Node", kube_objects.kube_object("Node", name, labels=labels))


def remote_gateway(name, network, *addresses, annotations=None, created=CREATED, **options):
    notes = {"gateway.istio.io/service-account": "eastwest", **(annotations or {})}
    tree = kube_objects.remote_gateway(
        name, network, *addresses, annotations=notes, created=created, **options
    )
    return put("Gateway", {**tree, "status": {"addresses": tree["spec"]["addresses"]}})


def eastwest_gateway(address="", *, labels=None):
    listeners = [{"name": "mesh", "port": 15008, "protocol": "HBONE"}]
    spec = {"gatewayClassName": "istio-eastwest", "listeners": listeners}
    status = {"addresses": [{"type": "IPAddress", "value": address}] if address else []}
    return put(
        "Gateway",
        kube_objects.kube_object(
            "Gateway", "eastwest", "istio-system", labels=labels, spec=spec, status=status
        ),
    )


AMBIENT_PROFILE = {
    "serviceScopeConfigs": [
        {"scope": "GLOBAL", "servicesSelector": {"matchLabels": {"istio.io/global": "true"}}}
    ]
}
"""The part of the mesh configuration that Helm's ambient profile writes, and that is no default of istiod."""


def config_map(text, name="istio", namespace="istio-system"):
    return put("ConfigMap", {"metadata": {"name": name, "namespace": namespace}, "data": {"mesh": text}})
