"""The digests of each exported service's policies.

They are made from policies and selectors, never from Pods. So they stay the same during a rollout and at zero
Pods, and equal files give equal digests. A policy that needs further labels is listed with the hashes of
these labels, and each receiver tries it on its own Pods (comparison.py).
"""

from collections.abc import Iterable, Sequence

import msgspec

from peerd.derive import labels
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.differences.groups import Group, Rules
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.summaries import waypoints_of
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scoped_services import ScopedService
from peerd.derive.policy.normal_forms import Mtls, authentication_digest, combine, distinct, hash_of
from peerd.derive.policy.targets import PODS, WAYPOINT_CLASS, Place, entry_target
from peerd.model import keys
from peerd.model.differences import EXCUSES, NO_POLICY, Aspect, PolicyDigests, SelectorDigest
from peerd.model.federation import FederatedService
from peerd.model.keys import MAY_DIFFER
from peerd.model.record import Record, shared


class OwnPolicies(Record, frozen=True):
    """The digests of one of our services, and the places of the policies behind them."""

    digests: PolicyDigests
    service: str  # the resource name of the local service
    selector: labels.Labels
    surely: tuple[Place, ...]
    perhaps: tuple[Place, ...]
    by_ordinary_name: tuple[Place, ...]  # at the waypoint, for calls to the ordinary name
    by_global_name: tuple[Place, ...]


def label_hashes(pairs: Iterable[tuple[str, str]]) -> tuple[int, ...]:
    return tuple(sorted(hash_of(*pair) for pair in pairs))


class Digests:
    """`table` has OwnPolicies under the `<namespace>/<name>` of each exported service."""

    def __init__(self, engine: Engine, given: GivenNames, pods: PodPolicies) -> None:
        self._mesh = given.mesh
        self._inputs = given.inputs
        self._pods, self._groups = pods, pods.groups
        self._hostnames = given.hostnames
        self._names = given.global_services
        joined = (given.inputs.services, given.inputs.service_entries)
        self.table = engine.derive(
            "digests of policies", given.global_services.scoped, self._own, joined=joined
        )

    def add_to(
        self, engine: Engine, offers: Collection[str, FederatedService]
    ) -> Collection[str, FederatedService]:
        """Return *offers* with their digests. This step is last, so that a policy changes nothing else."""
        return engine.derive("offers with digests", offers, self._offer, joined=(self.table,))

    def _offer(self, ctx: Context, key: str, offer: FederatedService) -> FederatedService:
        own = ctx.same(self.table)
        if own is None:
            return offer
        digests = msgspec.structs.replace(own.digests, pods=self._pods.announced(ctx, key))
        return msgspec.structs.replace(offer, policies=shared(digests))

    def _own(self, ctx: Context, key: str, scoped: ScopedService) -> OwnPolicies | None:
        if scoped.definition is None or is_per_pod_or_cluster(key):
            return None
        info, root = scoped.info, self._mesh.of(ctx).config.root_namespace
        namespace = info.object.namespace
        surely = self._groups.surely(ctx, namespace, info.selector)
        perhaps = self._groups.perhaps(ctx, namespace, info.selector)
        rules, levels = Rules(surely), _levels(surely, root)
        selectors = [_selector(group, info.selector, rules, levels) for group in perhaps or ()]
        by_name = self._at_waypoint(ctx, info, root)
        digests = PolicyDigests(
            authorization=rules.digest,
            authentication=authentication_digest(*levels),
            selectors=tuple(sorted(filter(None, selectors), key=msgspec.msgpack.encode)),
            unlisted=self._groups.digest_of_selectors(ctx, namespace) if perhaps is None else NO_POLICY,
            at_waypoint=combine(*(Rules(each).digest for each in by_name)) if any(by_name) else NO_POLICY,
            in_namespace=any(group.place.namespace == namespace for group in surely)
            or any(each.within for each in selectors if each is not None),
            may_differ=self._may_differ(ctx, info),
        )
        places = (tuple(group.place for group in each) for each in (surely, perhaps or (), *by_name))
        return OwnPolicies(shared(digests), info.key, info.selector, *places)

    def _at_waypoint(self, ctx: Context, info: ServiceInfo, root: str) -> tuple[list[Group], list[Group]]:
        """Return the groups that a waypoint applies to calls by the ordinary name, and by the global name."""
        addresses, namespace, name = waypoints_of(info), info.object.namespace, info.object.name
        if not addresses:
            return [], []
        common = self._groups.at(ctx, Place("GatewayClass", root, WAYPOINT_CLASS))
        for address in addresses:
            services = self._names.waypoint_services(ctx, address)
            infos = filter(None, (ctx.get(self._hostnames.table, service) for service in services))
            selector = {key: value for each in infos for key, value in each.selector}
            for waypoint in (each for each in info.waypoints if each.address == address):
                common += self._groups.at(ctx, Place("Gateway", waypoint.namespace, waypoint.name))
                of_pods = labels.freeze({**selector, keys.GATEWAY_NAME: waypoint.name})
                known = Place(PODS, namespace), Place(PODS, root)  # they count as those of the service's Pods
                groups = self._groups.surely(ctx, waypoint.namespace, of_pods)
                common += [group for group in groups if group.place not in known]
        return (
            [*common, *self._groups.at(ctx, Place(info.source, namespace, name))],
            [*common, *self._groups.at(ctx, entry_target(info.object))],
        )

    def _may_differ(self, ctx: Context, info: ServiceInfo) -> tuple[Aspect, ...]:
        """Read the annotation of the service or, if it has none, of its Namespace."""
        inputs = self._inputs
        own = ctx.same(inputs.services) if info.source == SERVICE else ctx.same(inputs.service_entries)
        namespace = ctx.get(inputs.namespaces, info.object.namespace)
        words = MAY_DIFFER.read(None if own is None else own.metadata, namespace)
        return tuple(sorted({aspect for word in words for aspect in EXCUSES[word]}))


def _levels(groups: Sequence[Group], root: str) -> list[tuple[Mtls, ...]]:
    """Return the PeerAuthentications of the mesh, those of the namespace, and those with a selector."""
    levels: list[list[Mtls]] = [[], [], []]
    for group in groups:
        levels[2 if group.place.selector else 0 if group.place.namespace == root else 1] += group.modes
    return [distinct(level) for level in levels]


def _selector(
    group: Group, selector: labels.Labels, rules: Rules, levels: Sequence[tuple[Mtls, ...]]
) -> SelectorDigest | None:
    """Return what *group* changes for a Pod that it selects; None if it changes nothing."""
    added = rules.added_by(group)
    if added == NO_POLICY and not group.modes:
        return None
    *inherited, selected = levels
    modes = authentication_digest(*inherited, distinct((*selected, *group.modes))) if group.modes else None
    wanted, known = set(group.place.selector), set(selector)
    return SelectorDigest(label_hashes(wanted - known), added, modes, bool(known) and known <= wanted)
