"""Generates the WorkloadEntries of remote endpoints (decisions D27, D38; docs/reference/modes.md).

There is one WorkloadEntry for each remote Workload. An entry for endpoints behind a gateway has no address,
and its weight is the Workload's capacity. An entry on the local network stands for one Pod.
"""

from functools import partial
from itertools import islice

from msgspec.structs import replace

from peerd.addon.routing.decision import IstiodRouting
from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import workload_entry_name
from peerd.derive.objects.service_entries import PORT_PREFIX, EntrySelector
from peerd.derive.workloads.endpoints import target_ports
from peerd.model import keys
from peerd.model.address import IPFamilies, Locality, Workload, WorkloadStatus, ip_text
from peerd.model.bridge import Way
from peerd.model.generated import GeneratedWorkloadEntry
from peerd.model.identity import parse_spiffe_id
from peerd.model.record import Record, shared

_MOST_PORTS = 128  # that Istio's CRD allows in a WorkloadEntry
# Only the service chooses the waypoint (decision D30), so a Namespace's label must not add a waypoint.
_NO_WAYPOINT = (keys.USE_WAYPOINT, "none")


class _ImportFacts(Record, frozen=True):
    """What a WorkloadEntry needs to know about the imported service that its Workload belongs to."""

    cluster: str = ""
    gateway: str = ""
    # The service account that all endpoints share, if it is in the service's own namespace. Otherwise empty.
    account: str = ""
    ip_family: IPFamilies = IPFamilies.AUTOMATIC
    refuses_envoys: bool = False
    names: tuple[str, ...] = ()  # the resource names of all its hosts
    with_bridge: Import | None = None
    main_ports: frozenset[int] = frozenset()


class RemoteWorkloadEntries:
    """Turns remote Workloads into WorkloadEntries."""

    def __init__(self, engine: Engine, given: GivenNames, routing: IstiodRouting) -> None:
        self._routing = routing
        # By cluster and the global service's resource name.
        self._origins = engine.index(
            "origins of remote endpoints",
            engine.derive("origins of imports", given.global_services.offers, _import_facts),
            lambda _key, origin: [(origin.cluster, name) for name in origin.names],
        )

    def derive(
        self, engine: Engine, targets: Collection[str, EntrySelector], workloads: Collection[str, Workload]
    ) -> Collection[str, GeneratedWorkloadEntry]:
        """Return the entries by which *workloads* join *targets*, by `WorkloadEntry/<namespace>/<name>`."""
        return engine.derive_many("generated workload entries", workloads, partial(self._entry, targets))

    def _entry(
        self, selectors: Collection[str, EntrySelector], ctx: Context, uid: str, workload: Workload
    ) -> dict[str, GeneratedWorkloadEntry]:
        """Return the WorkloadEntry of a remote *workload* by key, with labels that ServiceEntries select.

        The result is empty if the Workload is unhealthy, fits no ServiceEntry, or must not be called by
        istiod's Envoys.
        """
        if workload.status is not WorkloadStatus.HEALTHY:
            # Write no WorkloadEntry. It has no health field, so the unhealthy endpoint would get requests.
            return {}
        targets = [
            (target, target_ports(entry))
            for entry in workload.services
            if (target := ctx.get(selectors, entry.service)) is not None
        ]
        origin = self._import_of(ctx, workload)
        targets = [(target, ports) for target, ports in targets if self._has_ports(target, ports, origin)]
        if not targets:
            return {}
        entry_labels = dict((_NO_WAYPOINT, *(pair for target, _ in targets for pair in target.selector)))
        different_ports = {
            port.name: ports[port.number]
            for target, ports in reversed(targets)
            for port in target.ports
            # routed_entries.py may give a port that is named after a container's the number of our Pods.
            if port.number in ports
            and (
                ports[port.number] != (port.target or port.number)
                or (workload.addresses and not port.name.startswith(PORT_PREFIX))
            )
        }
        namespace = targets[0][0].namespace
        if origin.refuses_envoys and not workload.sidecar:
            return {}  # the peer would refuse our Envoys (D63)
        way = None
        if origin.with_bridge and not workload.sidecar:
            has_local_waypoint = any(
                self._routing.has_waypoint(ctx, name.service) for name in workload.services
            )
            way = origin.with_bridge.bridge_of_envoys(behind_our_waypoint=has_local_waypoint)
        if way is Way.TO_SIDECARS:
            return {}  # Envoys reach these Pods with their own identity, through the entries of sidecars
        account = workload.service_account or origin.account
        entry = GeneratedWorkloadEntry(
            namespace=namespace,
            name=workload_entry_name(uid, workload.cluster_id, workload.namespace, workload.name),
            cluster=workload.cluster_id,
            gateway=origin.gateway,
            network=workload.network,
            labels=labels.freeze(entry_labels),
            address=ip_text(origin.ip_family.choose(workload.addresses)) if workload.addresses else "",
            weight=workload.weight,
            locality=(workload.locality or Locality()).path.rstrip("/"),
            # In another namespace, the account's name would mean another account.
            service_account=account if namespace == workload.namespace else "",
            sidecar=workload.sidecar,
            bridged=way is Way.FROM_SIDECARS,
            ports=tuple(sorted(islice(different_ports.items(), _MOST_PORTS))),
        )
        if workload.addresses:
            # istiod may have no name for this network. For Envoys, it looks up by network whether an address
            # takes HBONE, so without this label they would send plain text.
            tunnel = {} if workload.sidecar else {keys.TUNNEL: "http"}
            entry = replace(entry, network="", labels=labels.freeze(entry_labels | tunnel))
        return {f"WorkloadEntry/{namespace}/{entry.name}": entry}

    def _has_ports(self, target: EntrySelector, ports: dict[int, int], origin: _ImportFacts) -> bool:
        """Return whether a Workload with these *ports* may join a ServiceEntry, which gives it all its ports.

        If its peer's Pods differ, it needs only the main port. Routing has already decided whether a peer
        with fewer ports gets calls.
        """
        wanted = {port.number for port in target.ports}
        needed = wanted & origin.main_ports
        return needed <= ports.keys() and bool(needed or not wanted)

    def _import_of(self, ctx: Context, workload: Workload) -> _ImportFacts:
        """Return the facts about the imported service that *workload* serves, or else empty ones."""
        origins = (
            origin
            for entry in workload.services
            for origin in ctx.find(self._origins, (workload.cluster_id, entry.service))
        )
        return next(origins, _ImportFacts())


def _import_facts(_ctx: Context, _key: tuple[str, str], imported: Import) -> _ImportFacts:
    """Extract what WorkloadEntries need from an imported service, such as its cluster and hostnames."""
    identities = [parse_spiffe_id(identity) for identity in imported.service.identities]
    has_own_account = len(identities) == 1 and identities[0].namespace == imported.service.namespace
    account = identities[0].service_account if has_own_account else ""
    origin, refuses = imported.origin, imported.refusal_of_envoys is not None
    service = imported.service
    hosts = dict.fromkeys((service.global_host, service.local_host, *imported.aliases))
    names = tuple(f"{service.namespace}/{host}" for host in hosts)
    return _ImportFacts(
        origin.cluster,
        origin.peer,
        account,
        imported.ip_family,
        refuses,
        names,
        imported if imported.bridged else None,
        shared(frozenset({imported.main_port}) if imported.main_port else service.declared_ports),
    )
