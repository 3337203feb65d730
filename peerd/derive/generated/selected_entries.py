"""The WorkloadEntries by which a Service gets endpoints in other networks (`--mode=addon`).

Such an entry has the labels of the Service's selector, and other Services may select it too. So it has a host
name as its address, which hides it from all Envoys; they get the peers from local_name_entries.py. ztunnels
get it only for Services that are global to istiod. It is withheld if the peer does not serve one of these.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.generated.placement import Placement
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.generated_names import selected_entry_name
from peerd.derive.names.global_names import GlobalName
from peerd.derive.names.istiod_scope import IstiodScope
from peerd.derive.problems import keyed
from peerd.derive.routing.decision import Routing
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.address import Workload
from peerd.model.bridge import Way
from peerd.model.diagnostic import Diagnostic
from peerd.model.generated import ACCOUNT_PREFIX, DetourService, GeneratedWorkloadEntry
from peerd.model.identity import parse_spiffe_id
from peerd.model.keys import USE_WAYPOINT
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record
from peerd.model.routing import Health

# Nobody resolves it: istiod replaces the entries of a network with one endpoint at that network's gateway.
_HIDDEN = "peer.invalid"
# istiod accepts the account of each entry in another network. Without a gateway, the entry gets no calls.
_NO_NETWORK = "peerd-accounts"


class _Offer(Record, frozen=True):
    """The entries that one name wants, with their whole weights."""

    key: str
    selector: labels.Labels
    entries: tuple[GeneratedWorkloadEntry, ...]
    shared_with: tuple[str, ...]  # the other names whose ztunnel callers get these entries
    problems: tuple[Diagnostic, ...]


class SelectedEntries:
    """`table` has the entries of our Services and of *detours*. *workloads* are those behind gateways."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        *,
        placement: Placement,
        routing: Routing,
        detours: Collection[str, DetourService],
        workloads: Collection[str, Workload],
    ) -> None:
        self._names = given.global_services
        self._hostnames = given.hostnames
        self._placement = placement
        self._routing = routing
        self._detours = detours
        self._scope = IstiodScope(given)
        self._workloads = engine.index("workloads behind gateways by name", workloads, _names_behind_gateway)
        joined = (given.hostnames.table, detours, self._workloads)
        offers = engine.derive("offers to selectors", self._names.names, self._offer, joined=joined)
        self._of_others = engine.index("shared offers", offers, lambda _key, offer: offer.shared_with)
        self.table = engine.derive_many("selected entries", offers, self._entries, joined=(self._of_others,))
        self.diagnostics = engine.derive_many("withheld entries", offers, _problems)

    def _offer(self, ctx: Context, key: str, name: GlobalName) -> _Offer | None:
        info, detour = ctx.same(self._hostnames.table), ctx.same(self._detours)
        sharing: list[ServiceInfo] = []
        if detour is not None:
            selector = detour.selector
        elif info is not None and info.service.addresses and self._placement.is_selectable(ctx, info):
            selector = info.selector
            sharing = [each for each in self._placement.rivals(ctx, info) if self._gets_hidden(ctx, each)]
        else:
            return None
        shown = info if info is not None and self._placement.shows_entries(ctx, info) else None
        has_waypoint = self._routing.has_waypoint(ctx, key)
        weights: Counter[tuple[str, str]] = Counter()
        for workload in ctx.same(self._workloads) or ():
            weights[workload.cluster_id, workload.network] += workload.weight
        entries: list[GeneratedWorkloadEntry] = []
        problems: list[Diagnostic] = []
        for imported in self._imports(ctx, name):
            weight = weights[imported.origin.cluster, imported.origin.network]
            problem = self._obstacle(ctx, name, imported, sharing)
            if problem and not has_waypoint:  # behind our waypoint, ztunnels need no entry
                problems.append(replace(problem, clusters=(imported.origin.cluster,)))
            is_for_envoys = shown is not None and not imported.refusal_of_envoys
            is_usable = not problem or (has_waypoint and is_for_envoys)
            if not all(self._can_share(ctx, imported, each) for each in sharing):
                weight = 0
            if is_usable:
                entries += _of_import(name, imported, selector, weight, shown if is_for_envoys else None)
        if info is not None and entries:
            problems += self._check_steering(ctx, info, sharing)
        return _Offer(key, selector, tuple(entries), tuple(each.key for each in sharing), tuple(problems))

    def _check_steering(
        self, ctx: Context, info: ServiceInfo, sharing: list[ServiceInfo]
    ) -> list[Diagnostic]:
        return [
            AddonProblem.SteeringOverlaps(info.where, "spec.selector", f"Service {other.object}")
            for other in sharing
            if any(ctx.get(self._routing.plans, each.key) is not None for each in (info, other))
        ]

    def _gets_hidden(self, ctx: Context, info: ServiceInfo) -> bool:
        """Whether a service's callers would use a hidden entry. A ServiceEntry may resolve its address."""
        if info.source != SERVICE:
            return True
        return not info.service.has_waypoint and self._scope.is_global(ctx, info)

    def _imports(self, ctx: Context, name: GlobalName) -> Iterator[Import]:
        for each in ctx.find(self._names.definitions, name.key):
            imported = ctx.get(self._names.imports, (each.peer, f"{name.namespace}/{name.name}"))
            if imported is not None and not imported.origin.flat:
                yield imported

    def _import_of(self, ctx: Context, peer: str, info: ServiceInfo) -> Import | None:
        """Return the import by which *peer* serves the local name of *info*."""
        key = peer, str(info.object)
        is_taken_over = info.source == SERVICE and ctx.get(self._names.taken_over, key) is not None
        return ctx.get(self._names.imports, key) if is_taken_over else None

    def _obstacle(
        self, ctx: Context, name: GlobalName, imported: Import, sharing: list[ServiceInfo]
    ) -> Diagnostic | None:
        where, waypoint = f"Service/{name.namespace}/{name.name}", imported.service.waypoint
        about = name.host, imported.origin.cluster
        if _has_foreign_waypoint(imported):
            return AddonProblem.WaypointInOtherNamespace(where, "metadata.labels", *about, waypoint)
        if imported.bridged is Way.TO_SIDECARS:
            return AddonProblem.BridgeNeedsWaypoint(where, "metadata.labels", *about)
        if len(imported.service.identities) > SELECTED_ACCOUNTS.value:
            return AddonProblem.TooManyAccounts(where, "spec.selector", *about, SELECTED_ACCOUNTS.value)
        for info in sharing:
            other = self._import_of(ctx, imported.origin.peer, info)
            if other is None or not self._takes_all_calls(ctx, other, info):
                text = f"{info.source} {info.object}"
                return AddonProblem.SelectorsOverlap(where, "spec.selector", *about, text)
        return None

    def _takes_all_calls(self, ctx: Context, imported: Import, info: ServiceInfo) -> bool:
        is_foreign = _has_foreign_waypoint(imported) or imported.bridged is Way.TO_SIDECARS
        refuses = is_foreign or imported.is_closed(info.key) or imported.refusal
        return not refuses and not self._routing.lacks_our_ports(ctx, imported)

    def _can_share(self, ctx: Context, imported: Import, info: ServiceInfo) -> bool:
        """A failing peer stays as the last path of a name only if no better name would get it too."""
        other = self._import_of(ctx, imported.origin.peer, info)
        return other is not None and (
            other.health is not Health.FAILING or self._routing.route(ctx, other, info.key).is_called
        )

    def _entries(self, ctx: Context, _key: str, offer: _Offer) -> dict[str, GeneratedWorkloadEntry]:
        """Istiod sums the weights of all entries that a Service selects, so subtract the shared ones."""
        others = {
            each.selector: each.entries
            for each in ctx.same(self._of_others) or ()
            if each.selector != offer.selector or each.key < offer.key
        }
        given: Counter[tuple[str, str]] = Counter()
        for entry in (each for entries in others.values() for each in entries):
            given[entry.cluster, entry.network] += entry.weight
        entries = (
            replace(each, weight=max(1, each.weight - given[each.cluster, each.network]))
            if each.address
            else each
            for each in offer.entries
        )
        return {f"WorkloadEntry/{each.namespace}/{each.name}": each for each in entries}


def _names_behind_gateway(_uid: str, workload: Workload) -> Iterable[str]:
    return () if workload.addresses else [each.service for each in workload.services]


def _has_foreign_waypoint(imported: Import) -> bool:
    return imported.service.waypoint.partition("/")[0] not in {"", imported.service.namespace}


def _of_import(
    name: GlobalName, imported: Import, selector: labels.Labels, weight: int, shown: ServiceInfo | None
) -> Iterator[GeneratedWorkloadEntry]:
    """Yield the entry that gets calls, and those that add accounts. Envoys see it in a *shown* Service."""
    origin, identities = imported.origin, map(parse_spiffe_id, imported.service.identities)
    accounts = sorted({each.service_account for each in identities if each.namespace == name.namespace})

    def named(purpose: str, prefix: str = "autogensvc") -> str:
        return selected_entry_name(
            prefix, origin.cluster, name.namespace, name.name, f"{name.host} {purpose}"
        )

    entry = GeneratedWorkloadEntry(
        namespace=name.namespace,
        name=named("hidden"),
        cluster=origin.cluster,
        gateway=origin.peer,
        network=origin.network,
        labels=labels.freeze({USE_WAYPOINT: "none", **dict(selector)}),
        address=_HIDDEN,
        service_account=min(accounts, default="default"),
    )
    if weight and shown is None:
        yield replace(entry, weight=weight)
    elif weight and shown is not None:
        # It has another name, because Envoys keep an entry whose address changes to a host name.
        ports = tuple(
            (target, shown.service.ports[0].service_port) for _, target in shown.port_names if target
        )
        yield replace(entry, name=named("shown"), address="", weight=weight, ports=ports)
    # These stay while the peer gets no calls, so that calls leave it and return with one write.
    for account in accounts[: SELECTED_ACCOUNTS.value] if len(accounts) > 1 else ():
        yield replace(
            entry, name=named(account, ACCOUNT_PREFIX), network=_NO_NETWORK, service_account=account
        )


def _problems(_ctx: Context, _key: str, offer: _Offer) -> dict[str, Diagnostic]:
    return {key: each for each in offer.problems for key in keyed([each], f"{offer.key} {each.clusters}")}
