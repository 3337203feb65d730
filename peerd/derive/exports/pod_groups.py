"""Groups the Pods of each shared Service by the labels that subsets need (`--mode=addon`).

Peers get the groups with the Service's summary. Our gateways get each Pod's group, so that a tunnel can ask
for one. A Service costs nothing here unless it has such subsets, or a Pod with the label `version`.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.label_subsets import LabelSubset, LabelSubsets, label_keys
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.labels import Labels
from peerd.derive.local.entry_facts import merged_labels
from peerd.derive.local.pod_facts import PodShape
from peerd.derive.names.per_pod_names import is_whole_export
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.problems import keyed
from peerd.derive.workloads.endpoints import by_service, services_of, takes_names
from peerd.limits import SUBSET_GROUPS, SUBSET_LABEL_BYTES, SUBSET_LABELS
from peerd.model.address import Locality, Workload, WorkloadStatus
from peerd.model.diagnostic import Diagnostic
from peerd.model.gateway_config import CHOSEN_CLUSTERS, PAST_WAYPOINT, GatewayEndpoints
from peerd.model.pod_groups import (
    NO_GROUPS,
    VERSION,
    PodGroup,
    PodGroups,
    indexed_bytes,
    may_share,
    selector_of,
)
from peerd.model.problems.subsets import SubsetProblem
from peerd.model.record import Record, shared


class _Wanted(Record, frozen=True):
    """A Service whose Pods are grouped, with its subsets."""

    scoped: ScopedService
    subsets: tuple[LabelSubset, ...]

    @property
    def all_keys(self) -> list[str]:
        """The label keys that peers need, before the limit applies. Those that a route needs come first."""
        subsets = sorted(self.subsets, key=lambda subset: not subset.is_named)
        return list(dict.fromkeys((VERSION, *label_keys(subsets))))

    @property
    def keys(self) -> tuple[str, ...]:
        """The label keys that peers get, if the namespace has room for them."""
        return shared(tuple(sorted(self.all_keys[: SUBSET_LABELS.value])))


class _Ready(Record, frozen=True):
    """The ready Pods of one Service by all their labels, so that equal Pods are judged only once."""

    wanted: _Wanted
    pods: dict[Labels, list[Workload]]


class _Cost(Record, frozen=True, order=True):
    """What the labels of a Service cost the gateway. The Services of a namespace get room in this order."""

    is_unnamed: bool
    size: int
    service: str


class _Grouped(Record, frozen=True):
    """The ready Pods of one Service, as its readers need them."""

    announced: PodGroups
    selectors: dict[bytes, str]  # of the announced Pods, by address
    by_uid: dict[str, str]  # the selectors of all ready Pods
    kinds: dict[tuple[Labels, Locality], int]
    main_kinds: dict[tuple[Labels, Locality], int]
    problems: dict[str, Diagnostic]


class LocalPodGroups:
    """Keeps, by a Service's `<namespace>/<name>`, the label `keys` and the groups that are `announced`.

    `kinds` counts all its ready endpoints by labels and locality, also those that peers cannot reach.
    `main_kinds` counts those that have the main port.
    """

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._given = given
        self.subsets = LabelSubsets(engine, given)
        of_shapes = engine.derive("services of Pods with a version", given.kinds.shapes, self._if_versioned)
        self._versioned = engine.distinct("services with versions", (of_shapes,), lambda keys: keys)
        wanted = engine.derive("services with groups", given.global_services.scoped, self._wanted)
        hosts = engine.distinct("hosts with groups", (wanted,), lambda to: [to.scoped.info.key])
        self._members = engine.index_parts(
            "workloads in groups", given.workloads, services_of, by_service, wanted=hosts
        )
        ready = engine.derive("ready Pods by labels", wanted, self._ready)
        costs = engine.derive("costs of labels", ready, _cost)
        by_namespace = engine.index(
            "such costs by namespace", costs, lambda key, _to: [key.partition("/")[0]]
        )
        too_large = engine.derive_many("services with too large labels", by_namespace, _over_the_limit)
        self.keys = engine.derive(
            "shared label keys",
            wanted,
            lambda ctx, _key, to: (VERSION,) if ctx.same(too_large) else to.keys,
            joined=(too_large,),
        )
        self._table = table = engine.derive("groups of Pods", ready, self._group, joined=(self.keys,))
        self.announced = engine.derive("announced groups", table, lambda _c, _k, to: to.announced)
        self.kinds = engine.derive("labels of ready Pods", table, lambda _c, _k, to: to.kinds or None)
        self.main_kinds = engine.derive(
            "labels of main Pods", table, lambda _c, _k, to: to.main_kinds or None
        )
        self.diagnostics = engine.derive_many("too many groups", table, lambda _c, _k, to: to.problems)

    def labels_of(self, ctx: Context, uid: str, keys: Sequence[str]) -> Labels:
        """Return those labels of a local Pod or WorkloadEntry that have one of *keys*, and may be shared."""
        return shared(_with_keys(self._labels(ctx, uid), keys))

    def by_workload(self, ctx: Context, service: str) -> dict[str, str]:
        """Return the selector of the group of each ready workload by its uid, if the *service* has groups."""
        grouped = ctx.get(self._table, service)
        return grouped.by_uid if grouped else {}

    def add_to(
        self,
        engine: Engine,
        endpoints: Collection[str, GatewayEndpoints],
        avoided: Collection[str, frozenset[bytes]],
    ) -> Collection[str, GatewayEndpoints]:
        """Return a gateway's *endpoints*, each with its group. A waypoint's Pod is in no group.

        *avoided* has the addresses that a Service leaves out while it has others.
        """
        return engine.derive(f"{endpoints.name} with groups", endpoints, partial(self._with_groups, avoided))

    def _with_groups(
        self, avoided: Collection[str, frozenset[bytes]], ctx: Context, name: str, endpoints: GatewayEndpoints
    ) -> GatewayEndpoints:
        service = name.removeprefix(CHOSEN_CLUSTERS).removeprefix(PAST_WAYPOINT).rpartition(":")[0]
        if (addresses := ctx.get(avoided, service)) and (others := endpoints.without(addresses)).places:
            endpoints = others
        if (grouped := ctx.get(self._table, service)) is None:
            return endpoints
        places = []
        for place in endpoints.places:
            members = (replace(to, group=grouped.selectors.get(to.address, "")) for to in place.endpoints)
            places.append(replace(place, endpoints=tuple(members)))
        return replace(endpoints, places=tuple(places))

    def _labels(self, ctx: Context, uid: str) -> Labels:
        """Return all labels of a local Pod or WorkloadEntry. Other workloads have none."""
        if pod := ctx.get(self._given.inputs.pods, uid):
            return pod.shape.labels
        entry = ctx.get(self._given.inputs.workload_entries, uid.partition("/WorkloadEntry/")[2])
        return tuple(sorted(merged_labels(entry).items())) if entry else ()

    def _if_versioned(self, ctx: Context, _key: PodShape, shape: PodShape) -> tuple[str, ...] | None:
        """Return the hostnames that these Pods serve, if they have the label `version`."""
        if not self._given.settings.mode.has_istiod or VERSION not in dict(shape.labels):
            return None
        return tuple(entry.service for entry in ctx.ask(self._given.endpoints.pod, shape).services)

    def _wanted(self, ctx: Context, _key: str, scoped: ScopedService) -> _Wanted | None:
        """Return a shared Service with the subsets of all its names, unless it needs no groups."""
        if not self._given.settings.mode.has_istiod or not is_whole_export(scoped):
            return None
        info = scoped.info
        hosts = dict.fromkeys(scoped.hosts)
        subsets = tuple(
            to for host in hosts for to in self.subsets.of(ctx, info.object.namespace, host, info)
        )
        return _Wanted(scoped, subsets) if subsets or ctx.get(self._versioned, info.key) is not None else None

    def _ready(self, ctx: Context, _key: str, wanted: _Wanted) -> _Ready:
        info, pods = wanted.scoped.info, defaultdict[Labels, list[Workload]](list)
        takes_all, healthy = info.service.publishes_unready, WorkloadStatus.HEALTHY
        for pod in ctx.find(self._members, info.key):
            if (takes_all or pod.status is healthy) and pod.weight and pod.services[0].ports:
                pods[self._labels(ctx, pod.uid)].append(pod)
        return _Ready(wanted, pods)

    def _group(self, ctx: Context, _key: str, ready: _Ready) -> _Grouped:
        """Group a Service's ready Pods. Over the limit, keep the largest groups that a subset selects."""
        wanted, keys, network = ready.wanted, ctx.same(self.keys) or (), self._given.mesh.of(ctx).network
        info, pods, by_uid = wanted.scoped.info, dict[Labels, list[Workload]](), dict[str, str]()
        for labels, equal in _by_keys(ready, keys).items():
            by_uid |= dict.fromkeys([pod.uid for pod in equal], selector_of(dict(labels), keys))
            reached = [
                to
                for to in equal
                if to.addresses and to.network == network and takes_names(to, to.services[0])
            ]
            if labels and reached:
                pods[labels] = reached

        def rank(labels: Labels) -> tuple[bool, bool, int, Labels]:
            subsets = [to for to in wanted.subsets if to.selects(dict(labels))]
            return not any(to.is_named for to in subsets), not subsets, -len(pods[labels]), labels

        groups, selectors = [], dict[bytes, str]()
        for labels in sorted(sorted(pods, key=rank)[: SUBSET_GROUPS.value]):
            served = {port.service_port for pod in pods[labels] for port in pod.services[0].ports}
            missing = tuple(to.service_port for to in info.service.ports if to.service_port not in served)
            groups.append(PodGroup(labels, sum(pod.weight for pod in pods[labels]), missing))
            addresses = (address for pod in pods[labels] for address in pod.addresses)
            selectors |= dict.fromkeys(addresses, selector_of(dict(labels), keys))
        if not wanted.subsets:
            return _Grouped(
                PodGroups(keys, tuple(groups)) if groups else NO_GROUPS, selectors, by_uid, {}, {}, {}
            )
        every = [((to, pod.locality or Locality()), pod) for to, equal in ready.pods.items() for pod in equal]
        kinds, main = Counter(kind for kind, _ in every), self._given.kinds.ready.main_port(ctx, info.key)
        main_kinds = Counter(
            kind for kind, pod in every if any(port.service_port == main for port in pod.services[0].ports)
        )
        problems = []
        if len(groups) < len(pods) or len(wanted.keys) < len(wanted.all_keys):
            limits = SUBSET_LABELS.value, SUBSET_GROUPS.value
            problems.append(SubsetProblem.TooManyPodGroups(info.where, ATTACHED_FIELD, *limits))
        if keys != wanted.keys:
            problems.append(
                SubsetProblem.SubsetLabelsTooLarge(info.where, ATTACHED_FIELD, SUBSET_LABEL_BYTES.name)
            )
        return _Grouped(PodGroups(keys, tuple(groups)), selectors, by_uid, kinds, main_kinds, keyed(problems))


def _with_keys(labels: Labels, keys: Sequence[str]) -> Labels:
    return tuple(pair for pair in labels if pair[0] in keys and may_share(*pair))


def _by_keys(ready: _Ready, keys: Sequence[str]) -> dict[Labels, list[Workload]]:
    """Return the Pods by their labels with these *keys*."""
    pods = defaultdict[Labels, list[Workload]](list)
    for labels, equal in ready.pods.items():
        pods[shared(_with_keys(labels, keys))] += equal
    return pods


def _cost(_ctx: Context, key: str, ready: _Ready) -> _Cost | None:
    """Return what a Service's labels cost, unless it has only `version`, which is short."""
    wanted = ready.wanted
    if (keys := wanted.keys) == (VERSION,):
        return None
    size = sum(
        len(pods) * indexed_bytes(selector_of(dict(to), keys)) for to, pods in _by_keys(ready, keys).items()
    )
    is_unnamed = not any(subset.is_named for subset in wanted.subsets)
    return _Cost(is_unnamed, size * len(wanted.scoped.info.service.ports), key)


def _over_the_limit(_ctx: Context, _namespace: str, costs: tuple[_Cost, ...]) -> dict[str, bool]:
    """Return the Services of a namespace whose labels have no room in the gateway."""
    room, left_out = SUBSET_LABEL_BYTES.value, {}
    for cost in sorted(costs):
        if cost.size <= room:
            room -= cost.size
        else:
            left_out[cost.service] = True
    return left_out
