"""Policies, grouped by the place where they apply, and which groups concern a service."""

from collections.abc import Iterable, Iterator, Sequence

from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, Selection, SelectorIndex
from peerd.derive.policy.normal_forms import (
    Meaning,
    Mtls,
    combine,
    distinct,
    of_authentication,
    of_authorization,
    pack,
    unpack,
)
from peerd.derive.policy.targets import PODS, Place
from peerd.limits import COMPARED_LABELS, COMPARED_SELECTORS, hit
from peerd.model.differences import Digest
from peerd.model.kube.istio import AuthorizationPolicy, PeerAuthentication
from peerd.model.record import Record

_Keys = tuple[str, ...]


class Group(Record, frozen=True):
    """All policies of one place. `total` is the sum of `rules`."""

    place: Place
    total: int
    rules: frozenset[int]
    modes: tuple[Mtls, ...]


class Rules:
    """The rules of some groups, each counted once.

    The largest group is not read, because a namespace may have thousands of both rules and services.
    """

    def __init__(self, groups: Iterable[Group]) -> None:
        *others, largest = sorted((_NO_GROUP, *groups), key=lambda group: len(group.rules))
        self._largest = largest.rules
        self._others = frozenset().union(*(group.rules for group in others)) - largest.rules
        self.digest = unpack(largest.total + sum(self._others))

    def added_by(self, group: Group) -> Digest:
        return unpack(group.total - sum(group.rules & self._largest) - sum(group.rules & self._others))


_NO_GROUP = Group(Place(PODS, ""), 0, frozenset(), ())


class Groups:
    """`table` has the Group of each Place, and `members` its policies."""

    def __init__(self, engine: Engine, given: GivenWorkloads) -> None:
        self._mesh = given.mesh
        meanings = (
            engine.derive_many(
                "meanings of authorization policies", given.inputs.authorizations, self._authorization
            ),
            engine.derive_many(
                "meanings of peer authentications", given.inputs.authentications, self._authentication
            ),
        )
        self.members = engine.index("policies by place", meanings, lambda _key, meaning: meaning.places)
        self.table = engine.derive("groups of policies", self.members, _group)
        self._selecting = SelectorIndex(engine, "groups by selector", (self.table,), _selection)
        self._by_keys = engine.index("groups by keys and label", self.table, _keys_and_labels)
        counts = engine.aggregate("keys of groups: sums", (self.table,), _keys)
        keys = engine.derive("keys of groups", counts, lambda _ctx, key, _total: key[1])
        self._keys = engine.index("keys of groups by namespace", keys, lambda key, _keys: (key[0],))
        self._crowded = engine.filter(
            "namespaces with too many keys", (self._keys,), lambda sets: len(sets) > COMPARED_SELECTORS.value
        )
        self._sums = engine.aggregate("sums of groups with selectors", (self.table,), _sum)

    def _authorization(self, ctx: Context, _key: str, policy: AuthorizationPolicy) -> dict[str, Meaning]:
        mesh = self._mesh.of(ctx)
        own = {mesh.identity_domain, *mesh.config.trust_domain_aliases}
        return _by_object(of_authorization(policy, own) if self._mesh.is_ours(ctx, policy.metadata) else None)

    def _authentication(self, ctx: Context, _key: str, policy: PeerAuthentication) -> dict[str, Meaning]:
        root = self._mesh.of(ctx).config.root_namespace
        return _by_object(
            of_authentication(policy, root) if self._mesh.is_ours(ctx, policy.metadata) else None
        )

    def at(self, ctx: Context, *places: Place) -> list[Group]:
        return [group for place in places if (group := ctx.get(self.table, place)) is not None]

    def surely(self, ctx: Context, namespace: str, selector: Labels) -> list[Group]:
        """Return the groups that apply to every Pod with the labels of *selector*."""
        wanted = dict(selector)
        return [
            group for each in self._scope(ctx, namespace) for group in self._selecting.find(ctx, each, wanted)
        ]

    def perhaps(self, ctx: Context, namespace: str, selector: Labels) -> list[Group] | None:
        """Return the groups that apply to such a Pod if it has further labels; None if there are too many."""
        wanted, room = dict(selector), COMPARED_SELECTORS.value
        groups: list[Group] = []
        for each in self._scope(ctx, namespace):
            if ctx.get(self._crowded, each):
                hit(COMPARED_SELECTORS)
                return None
            self._selecting.depend(ctx, each, wanted, has_more=True)  # this covers the look-ups below
            for keys in self._keys.values.get(each, ()):
                for group in self._fitting(each, keys, wanted):
                    if len(groups) == room or len(keys) > COMPARED_LABELS.value:
                        hit(COMPARED_SELECTORS if len(groups) == room else COMPARED_LABELS)
                        return None
                    groups.append(group)
        return groups

    def _fitting(self, namespace: str, keys: _Keys, wanted: dict[str, str]) -> Iterator[Group]:
        """Yield the groups with *keys* that need more labels than *wanted*, and contradict none."""
        common = tuple((key, wanted[key]) for key in keys if key in wanted)
        if len(common) == len(keys):
            return
        lists = [self._by_keys.values.get((namespace, keys, label), ()) for label in common or (None,)]
        yield from (group for group in min(lists, key=len) if set(common) <= set(group.place.selector))

    def digest_of_selectors(self, ctx: Context, namespace: str) -> Digest:
        """Return a digest of all policies with a selector that may apply in *namespace*."""
        totals = [ctx.get(self._sums, each) for each in self._scope(ctx, namespace)]
        return unpack(sum(total.amount for total in totals if total is not None))

    def _scope(self, ctx: Context, namespace: str) -> Iterable[str]:
        return dict.fromkeys((namespace, self._mesh.of(ctx).config.root_namespace))


def _by_object(meaning: Meaning | None) -> dict[str, Meaning]:
    return {} if meaning is None else {meaning.object: meaning}


def _group(_ctx: Context, place: Place, members: Sequence[Meaning]) -> Group:
    rules = frozenset().union(*(each.rules for each in members))
    return Group(place, sum(rules), rules, distinct(each.mtls for each in members if each.mtls is not None))


def _selection(group: Group) -> Selection | None:
    return (group.place.namespace, group.place.selector) if group.place.kind == PODS else None


def _keys(place: Place, _group: Group) -> Iterable[tuple[tuple[str, _Keys], int]]:
    if place.selector:
        yield (place.namespace, tuple(key for key, _ in place.selector)), 1


def _keys_and_labels(place: Place, _group: Group) -> Iterable[tuple[str, _Keys, tuple[str, str] | None]]:
    keys = tuple(key for key, _ in place.selector)
    return [(place.namespace, keys, label) for label in (None, *place.selector)] if keys else ()


def _sum(place: Place, group: Group) -> Iterable[tuple[str, int]]:
    if place.selector:
        about = place.selector, sorted(each.text for each in group.modes)
        yield place.namespace, pack(combine(unpack(group.total), about=about))
