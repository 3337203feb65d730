"""Answers which clusters serve each hostname now, for debug pages and `explain`. It computes on request.

A Service's status is derived separately (name_status.py), because it must not change when Pods come and go.
"""

import math
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.local.mesh import ONLY
from peerd.derive.local.services import SERVICE
from peerd.derive.names.global_names import Definition, GlobalName, conflicts_of
from peerd.model.address import Locality, Service
from peerd.model.call_status import WORKS, CallState, CallStatus
from peerd.model.federation import FederatedService, ServedName, ServingCluster, count_healthy
from peerd.model.gateway_config import PAST_WAYPOINT, GatewayCluster
from peerd.model.routing import USUAL, WHOLE, CallShare, ClusterShare, Reason
from peerd.routing.backends import fault_of
from peerd.routing.shares import Backend, shares
from peerd.routing.tables import RoutingTables
from peerd.routing.unusual_shares import SharesByName
from peerd.status.call_status import status_of
from peerd.status.differences import Differences
from peerd.status.name_status import NameStatus

_OF_STEERING = frozenset({Reason.STANDBY, Reason.NO_WEIGHT, Reason.FEW_READY})
_OF_HEALTHY_PEERS = _OF_STEERING | {Reason.SERVING, Reason.DRAINED, Reason.FARTHER}


class ServedNames:
    """Reads the derived tables. Any thread may use this class, not only the thread that derives the tables.

    While a batch is being derived, an answer may show only some changes of that batch. `healthy` is None if
    the number of healthy endpoints is not derived yet.
    """

    def __init__(
        self,
        given: GivenWorkloads,
        tables: RoutingTables,
        differences: Differences,
        call_shares: SharesByName,
        status: NameStatus,
    ) -> None:
        self._status = status.table.values
        self.earlier: Mapping[str, tuple[ClusterShare, ...]] = {}  # the shares before the last rule
        self._subsets: Mapping[str, dict[str, tuple[str, ...]]] = {}
        self._passages: Mapping[str, GatewayCluster] = {}
        self._scoped = given.global_services.scoped.values
        self._decisions = tables.routing.decisions.values
        self._mesh = given.mesh.facts.values
        self._gateways = given.info.gateways.values
        self.differences = differences
        self._cluster = given.settings.cluster_id
        self._names = given.global_services.names.values
        self._definitions = given.global_services.definitions.values
        self._newest = given.global_services.accepted.newest
        self._imports = given.global_services.imports.values
        self._exports = tables.exports.table.values
        self._hostnames = given.hostnames.table.values
        self._unusual = call_shares.values
        self._plans = tables.routing.plans.values
        self.statuses: Mapping[str, CallStatus] | None = None
        """Set by a running peerd, which remembers where calls went before (peerd/status/call_watch.py)."""

    @property
    def root_namespace(self) -> str:
        """The root namespace of the mesh; empty until the mesh configuration has been read."""
        return self._mesh[ONLY].config.root_namespace if self._mesh else ""

    def keys(self) -> list[str]:
        """Return `<namespace>/<host>` of all names, sorted."""
        return sorted(list(self._names))  # noqa: C414 (derivation may add a name while a thread sorts)

    def affected(self) -> list[str]:
        """Return the keys of the names whose calls fail or have moved, sorted."""
        keys = self.keys() if self.statuses is None else sorted(dict(self.statuses))
        return [key for key in keys if self.status(key).is_trouble]

    def status(self, key: str) -> CallStatus:
        """Return whether the calls of a name work."""
        if self.statuses is not None:
            return self.statuses.get(key, WORKS)
        return status_of(self._cluster, name) if (name := self._status.get(key)) else WORKS

    def failed_over(self) -> set[str]:
        """Return the `<namespace>/<name>` of the Services whose calls have left our Pods, and work."""
        names = (
            self._names.get(key)
            for key, status in dict(self.statuses or {}).items()
            if status.state is CallState.MOVED and self._cluster in status.clusters
        )
        ordinary = (name for name in names if name and name.key in self._hostnames)
        return {f"{name.namespace}/{name.name}" for name in ordinary}

    def has(self, key: str, link: str) -> bool:
        """Return whether the peer behind *link* exports a hostname. The empty link is this cluster."""
        name = self._names.get(key)
        if name is None:
            return False
        service = f"{name.namespace}/{name.name}"
        return (link, service) in self._imports if link else self.is_exported(service)

    def weights(self, _key: str, _caller: Locality | None) -> dict[str, int]:
        """Return the weight that istiod gives each cluster for a caller of a name."""
        return {}

    def granted_clusters(self, service: Service) -> tuple[tuple[str, tuple[str, ...]], ...]:
        """Return the service's host with the clusters whose waypoints go past ours, if peers have any."""
        host = service.hostname
        ways = (self._passages.get(f"{PAST_WAYPOINT}{host}:{port.service_port}") for port in service.ports)
        return tuple(sorted({(host, tuple(way.audience.names)) for way in ways if way and way.audience}))

    def refused_waypoints(self, service: Service) -> tuple[tuple[str, str, str], ...]:
        """Return the host, cluster and identity of each peer waypoint that our gateway refuses."""
        host = service.hostname
        ways = (self._passages.get(f"{PAST_WAYPOINT}{host}:{port.service_port}") for port in service.ports)
        return tuple(
            sorted({(host, who.cluster, who.identity) for way in ways if way for who in way.refused})
        )

    def closed_ports(self, service: str) -> tuple[int, ...]:
        """Return the ports of a local Service that our gateway has closed to peers."""
        export = self._exports.get(service)
        if export is None:
            return ()
        return (
            export.protection.closed_ports if export.open_hosts() else tuple(p.number for p in export.ports)
        )

    def hop_obstacle(self, _key: str) -> str:
        """Return why Envoys bypass the hop for a hostname, or "" if they do not."""
        return ""

    def own_gateways(self) -> tuple[str, ...]:
        """Return the keys of this cluster's east-west Gateways."""
        return tuple(str(gateway.key) for gateway in self._gateways.get(ONLY, ()))

    def is_exported(self, service: str) -> bool:
        """Return whether this cluster offers the service `<namespace>/<name>` to its peers."""
        return service in self._exports

    def get(self, key: str) -> ServedName | None:
        """Return the clusters that serve a name, with our own cluster first; None for an unknown name."""
        name, definitions = self._names.get(key), self._definitions.get(key, ())
        if name is None:
            return None
        unusual, plan = self._unusual.get(key, ()), self._plans.get(key)
        call_shares = {each.peer: each.call_share for each in unusual}
        call_shares |= self._waiting_shares(definitions, call_shares)
        clusters = (*self._own(key, name), *sorted(self._peer(to) for to in definitions if to.peer))
        export = self._exports.get(f"{name.namespace}/{name.name}")
        fractions = self._fractions(key) or {}
        stages = self._stages(key)
        steered = {} if plan is None else plan.call_shares
        compared = self.differences.of(key)
        status = self.status(key)
        return ServedName(
            name=name.name,
            namespace=name.namespace,
            host=name.host,
            clusters=tuple(
                _with_call_share(
                    each,
                    [*stages.get(each.gateway, ()), call_shares.get(each.gateway, USUAL)],
                    fractions,
                    is_steered=each.gateway in steered,
                )
                for each in clusters
            ),
            conflict=" | ".join(conflict.message for conflict in conflicts_of(definitions)),
            effect=status.effect,
            trouble=None if status is WORKS else status,
            subsets=self._subsets.get(key, {}),
            steered_by="" if plan is None else plan.author,
            steered_with="" if plan is None else plan.source,
            exported_to=None if export is None or export.audience is None else export.audience.names,
            differences=compared.differences,
            not_compared=compared.not_compared,
        )

    def unpeered_keys(self) -> list[str]:
        """Return the ordinary names that our labels share, and that `keys` lacks until a peer has them."""
        shared = (to.info.key for to in list(self._scoped.values()) if to.definition and to.reach.takeover)
        return [key for key in shared if key not in self._names]

    def unpeered(self, key: str) -> ServedName | None:
        """Return one of `unpeered_keys`. It has the same Pods as the Service's global name."""
        info = self._hostnames.get(key)
        scoped = info and self._scoped.get(str(info.object))
        if not (scoped and scoped.definition and scoped.reach.takeover):
            return None
        own = ServingCluster(self._cluster, healthy=_healthy(self._exports.get(str(scoped.info.object))))
        name, service = self._status.get(scoped.definition.key), scoped.info.service
        status = self.status(scoped.definition.key) if name and (name.idle_here or name.dropped) else WORKS
        trouble = None if status is WORKS else status
        return ServedName(
            service.name, service.namespace, service.hostname, (own,), "", status.effect, trouble=trouble
        )

    def parts(self, key: str, clusters: Sequence[ServingCluster]) -> dict[str, float]:
        """Return the part of a name's calls, from 0 to 1, that each of its called *clusters* gets."""
        if (fractions := self._fractions(key)) is not None:
            return fractions
        called = {to.gateway: to for to in clusters if to.share and to.reason is not Reason.FARTHER}
        if decision := self._decisions.get(key):
            parts = decision.by_port[0].shares.parts
        else:  # derivation does not ask `shares` about such a name
            backends = [
                Backend(link, pods=1 if to.healthy is None else to.healthy) for link, to in called.items()
            ]
            parts = shares(backends).parts
        total = sum(parts.get(link, 0) for link in called)
        return {to.cluster: parts[link] / total for link, to in called.items() if parts.get(link)}

    def _waiting_shares(
        self, definitions: Sequence[Definition], call_shares: Mapping[str, CallShare]
    ) -> Iterator[tuple[str, CallShare]]:
        """Yield each link whose import waits for its turn, with its present share and its newest health."""
        for to in definitions:
            imported = self._imports.get((to.peer, f"{to.namespace}/{to.name}"))
            if imported is None or (newest := self._newest(imported)) == imported:
                continue
            call_share, reason = call_shares.get(to.peer, USUAL), fault_of(newest)
            has_pods = count_healthy(newest.service.capacity) > 0
            if has_pods and call_share.reason in {fault_of(imported), Reason.NO_ENDPOINTS}:
                usual = Reason.SERVING if newest.origin.share == WHOLE else Reason.DRAINED
                is_back = reason in {None, Reason.RECOVERING}
                reason = (usual if call_share.is_called else Reason.RECOVERING) if is_back else reason
            elif call_share.reason not in _OF_HEALTHY_PEERS or newest.health.is_returning:
                continue
            if reason:
                share = call_share.share if call_share.is_called else 0
                yield to.peer, msgspec.structs.replace(call_share, reason=reason, share=share)

    def _stages(self, key: str) -> dict[str, tuple[CallShare, ...]]:
        """Return by link the shares that a name's clusters had before the last rule, in their order."""
        return {to.peer: (to.call_share,) for to in self.earlier.get(key, ())}

    def _fractions(self, _key: str) -> dict[str, float] | None:
        """Return each cluster's part of a name's calls, if an encoder has changed the result of `shares`."""
        return None

    def _own(self, key: str, name: GlobalName) -> Iterator[ServingCluster]:
        """Yield this cluster if it exports the name, or if a local Service has this name (a takeover)."""
        local = self._hostnames.get(key)
        if name.own or (local is not None and local.source == SERVICE):
            summary = self._exports.get(f"{name.namespace}/{name.name}")
            yield ServingCluster(self._cluster, healthy=_healthy(summary))

    def _peer(self, definition: Definition) -> ServingCluster:
        """Return a peer that exports a hostname, with its count of healthy endpoints and its staleness."""
        accepted = self._imports.get((definition.peer, f"{definition.namespace}/{definition.name}"))
        accepted = accepted and self._newest(accepted)
        return ServingCluster(
            cluster=definition.cluster,
            gateway=definition.peer,
            healthy=None if accepted is None else _healthy(accepted.service),
            stale=accepted is not None and accepted.origin.stale,
        )


def _with_call_share(
    cluster: ServingCluster,
    call_shares: Sequence[CallShare],
    fractions: Mapping[str, float],
    *,
    is_steered: bool,
) -> ServingCluster:
    """Return the cluster with the reason of the last of its *call_shares*, and its percentage of calls."""
    call_share, rules = call_shares[-1], [each.reason.value for each in call_shares]
    if len(call_shares) == 1 and call_share.reason is Reason.FARTHER and call_share.share < WHOLE:
        rules.insert(0, Reason.DRAINED.value)  # `assign_locally` keeps only `share` of the earlier one
    if is_steered:  # the annotations come after health and draining, and keep their reason
        rules.insert(int(call_shares[0].reason not in _OF_STEERING), "steering")
    percent = (
        round(100 * fractions[cluster.cluster], 2) if cluster.cluster in fractions else call_share.percent
    )
    share = (
        math.ceil(100 * call_share.share / WHOLE)
        if call_share.is_called or call_share.reason is Reason.FARTHER
        else 0
    )
    text = msgspec.structs.replace(call_share, part=None).text
    text = "" if text == call_share.reason.text else text
    applied = tuple(rule for rule in dict.fromkeys(rules) if rule != Reason.SERVING)
    return msgspec.structs.replace(
        cluster, share=share, reason=call_share.reason, percent=percent, rules=applied, text=text
    )


def _healthy(summary: FederatedService | None) -> int | None:
    """Return the number of healthy endpoints of a service, or None if the service is not known yet."""
    return None if summary is None else count_healthy(summary.capacity)
