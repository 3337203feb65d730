"""Decides whose steering annotations count for a hostname, and reports mistakes in the local ones.

docs/apps/steering.md describes the annotations: `weights`, `failover`, `min-ready` and `allow-steering`.
"""

from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.names.scope import how_to_share
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.diagnostic import Diagnostic
from peerd.model.key import BareMetadata, Key, Metadata
from peerd.model.keys import ALLOW_STEERING, FAILOVER, MIN_READY, WEIGHTS, relevant
from peerd.model.kube.meta import oldest_first
from peerd.model.problems.routing import SteeringProblem
from peerd.model.record import Record
from peerd.model.steering import Steering, read_steering

_NAMES = frozenset({FAILOVER.name, WEIGHTS.name, MIN_READY.name, ALLOW_STEERING.name})


class SteeringPolicy(Record, frozen=True):
    """The annotations that count for one name."""

    key: str  # the resource name of the name
    service: str  # `<namespace>/<name>`
    steering: Steering
    author: str  # the cluster that has the annotations
    binds_us: bool = True  # they may take calls from our ready Pods
    source: str = ""  # the keys and their objects, as the status names them

    @property
    def moves_our_calls(self) -> bool:
        """Whether some calls may leave our ready Pods. An order of fail-over moves none."""
        return self.binds_us and bool(self.steering.weights or self.steering.min_ready)


class _SteeredObject(BareMetadata, frozen=True):
    """The kind and the annotations of a Service, ServiceEntry or Namespace that steers calls."""

    kind: str = ""


class SteeringPolicies:
    """Keeps a SteeringPolicy in `table` for each steered hostname, by `<namespace>/<host>`."""

    def __init__(self, engine: Engine, given: GivenNames) -> None:
        self._cluster = given.settings.cluster_id
        self._global_services = given.global_services
        of_services = _annotated(engine, "Service", given.inputs.services, attrgetter("metadata"))
        of_entries = _annotated(engine, "ServiceEntry", given.entries.admitted, attrgetter("metadata"))
        self._of_objects = engine.union("steering of objects", of_services, of_entries)
        self._of_namespaces = _annotated(engine, "Namespace", given.inputs.namespaces, lambda facts: facts)
        links, views = (given.gateways.remote,), (given.inputs.views,)
        self._linked = engine.union(
            "linked clusters",
            engine.distinct("ids in links", links, lambda to: [to.metadata.labels.get(keys.CLUSTER, "")]),
            engine.distinct("ids that peers report", views, lambda to: [to.info.cluster] if to.info else []),
        )
        self._definitions = given.global_services.definitions
        self.table = engine.derive(
            "steering policies of names",
            self._annotated_names(engine),
            self._policy,
            joined=(self._definitions,),
        )
        self._by_service = engine.index(
            "steering policies of services", self.table, lambda _key, policy: (policy.service,)
        )
        self.diagnostics = tuple(
            engine.derive_many(f"mistakes in {table.name}", table, self._check)
            for table in (of_services, of_entries, self._of_namespaces)
        )

    def _annotated_names(self, engine: Engine) -> Collection[str, bool]:
        """Return the collection of hostnames that an annotation here or in a peer may steer.

        All other hostnames then need no dependency on annotations.
        """
        names = engine.index(
            "names by annotated object",
            (self._definitions,),
            lambda _key, group: (group[0].namespace, f"{group[0].namespace}/{group[0].name}"),
            wanted=engine.union("objects that steer", self._of_objects, self._of_namespaces),
        )
        by_peers = engine.filter(
            "names that peers steer", (self._global_services.names,), attrgetter("peers_steer")
        )
        ours = engine.derive_many(
            "names that we annotate", names, lambda _c, _k, groups: {each[0].key: True for each in groups}
        )
        theirs = engine.derive("names that peers annotate", by_peers, lambda _ctx, _key, _name: True)
        return engine.union("annotated names", ours, theirs)

    def _policy(self, ctx: Context, key: str, _annotated: object) -> SteeringPolicy | None:
        """Return the steering annotations that count for a hostname, or None.

        Local ones win. Among peers, one that is allowed to steer comes first, and then the oldest Service.
        """
        definitions = ctx.same(self._definitions) or ()
        namespace = definitions[0].namespace
        service = f"{namespace}/{definitions[0].name}"
        if is_per_pod_or_cluster(service):
            return None  # it leads to one cluster
        ours = ctx.get(self._of_objects, service), ctx.get(self._of_namespaces, namespace)
        if steering := read_steering(*ours):
            places = zip(ours, (service, namespace), strict=True)
            source = _source(steering, [(f"{each.kind} {name}", each) for each, name in places if each])
            steering = self._with_author(ctx, steering, self._cluster)
            return SteeringPolicy(key, service, steering, self._cluster, source=source)
        allowed = ALLOW_STEERING.read(*ours)
        offers = [
            ((permission != "true", oldest_first(each.created), each.cluster), each.steering)
            for each in definitions
            if each.steering is not None and (permission := allowed or each.allow_steering) != "false"
        ]
        if not offers:
            return None
        (is_limited, _, author), steering = min(offers, key=lambda offer: offer[0])
        source = f"{', '.join(to.name for to in _keys_of(steering))} on its Service or Namespace"
        steering = self._with_author(ctx, steering, author)
        return SteeringPolicy(key, service, steering, author, not is_limited, source)

    def _with_author(self, ctx: Context, steering: Steering, author: str) -> Steering:
        """Give the weights of unlinked clusters to the *author* of the annotation, if that does not name it.

        A cluster without a link counts as dead. But here it may be the author under a wrong name, and
        `East=90,west=10` must not send all calls to west.
        """
        if author in dict(steering.weights):
            return steering
        unlinked = sum(weight for cluster, weight in steering.weights if not self._is_known(ctx, cluster))
        return replace(steering, weights=(*steering.weights, (author, unlinked))) if unlinked else steering

    def _is_known(self, ctx: Context, cluster: str) -> bool:
        """Return whether a cluster id is that of this cluster, or of a linked one."""
        return cluster == self._cluster or ctx.get(self._linked, cluster) is not None

    def _check(self, ctx: Context, key: str, annotated: _SteeredObject) -> dict[str, Diagnostic]:
        """Return the mistakes in the steering annotations of one local object."""
        where = f"{annotated.kind}/{key}"
        problems: list[Diagnostic] = []
        if steering := read_steering(annotated):
            if len(steering.weights) == 1 and 1 < steering.weights[0][1] < 100:
                problems.append(SteeringProblem.SingleWeight(where, WEIGHTS.field, *steering.weights[0]))
            if annotated.kind != "Namespace":
                problems += self._check_service(ctx, where, key, steering)
                problems += self._check_namespace(ctx, where, key.partition("/")[0], annotated)
            problems += self._check_links(ctx, where, steering)
        # A missing link is the cause of the other problems of its annotation, so it replaces them.
        return keyed({each.field: each for each in problems}.values())

    def _check_links(self, ctx: Context, where: str, steering: Steering) -> Iterator[Diagnostic]:
        """Yield a problem for each annotation that names a cluster which is not linked."""
        weights = dict(steering.weights)
        may_be_us = [] if self._cluster in weights else [name for name in weights if weights[name]]
        for key, clusters, problem in (
            (FAILOVER, steering.failover, SteeringProblem.SteeringNamesUnlinked),
            (WEIGHTS, weights, SteeringProblem.SteeringNamesUnlinked),
            (WEIGHTS, may_be_us, SteeringProblem.WeightsNameUnlinked),
        ):
            if unknown := [repr(each) for each in clusters if not self._is_known(ctx, each)]:
                yield problem(where, key.field, ", ".join(unknown), self._cluster)

    def _check_namespace(
        self, ctx: Context, where: str, namespace: str, service: _SteeredObject
    ) -> Iterator[Diagnostic]:
        """Yield a problem if a Service's order of fail-over loses to the weights of its Namespace."""
        has_only_order = FAILOVER.read(service) and not WEIGHTS.read(service)
        if has_only_order and WEIGHTS.read(service, ctx.get(self._of_namespaces, namespace)):
            yield SteeringProblem.NamespaceWeightsWin(where, WEIGHTS.field, namespace)

    def _check_service(self, ctx: Context, where: str, key: str, steering: Steering) -> Iterator[Diagnostic]:
        """Yield a problem if a steered Service is not global, or gives weight to a cluster that lacks it."""
        policies = ctx.find(self._by_service, key)
        if not policies:
            scoped = ctx.get(self._global_services.scoped, key)
            fix = how_to_share(scoped.diagnostics if scoped else (), where.partition("/")[0])
            yield SteeringProblem.SteeringNotGlobal(where, steering.field, fix)
            return
        definitions = self._global_services.definitions
        serving = {each.cluster for policy in policies for each in ctx.find(definitions, policy.key)}
        absent = [cluster for cluster, weight in steering.weights if weight and cluster not in serving]
        if absent:
            yield SteeringProblem.WeightWithoutService(where, WEIGHTS.field, ", ".join(map(repr, absent)))


def _annotated(
    engine: Engine, kind: str, objects: Collection[str, Any], metadata: Callable[[Any], Metadata]
) -> Collection[str, _SteeredObject]:
    """Keep only the few objects that steer, and only their annotations, so other changes cause no work."""
    steering = engine.filter(
        f"{kind} objects that steer", (objects,), lambda to: not _NAMES.isdisjoint(metadata(to).annotations)
    )
    return engine.derive(
        f"steering of {kind} objects",
        steering,
        lambda _c, _k, to: _SteeredObject(annotations=relevant(metadata(to).annotations), kind=kind),
    )


def _keys_of(steering: Steering) -> list[Key[Any]]:
    keys: tuple[Key[Any], ...] = FAILOVER, WEIGHTS, MIN_READY
    return [key for key, text in zip(keys, steering.texts, strict=True) if text]


def _source(steering: Steering, objects: Sequence[tuple[str, _SteeredObject]]) -> str:
    """Name each key of *steering* with the first of the *objects* on which it is valid."""
    keys: dict[str, list[str]] = {}
    for key in _keys_of(steering):
        keys.setdefault(next(name for name, each in objects if key.read(each)), []).append(key.name)
    return " and ".join(f"{', '.join(names)} on {place}" for place, names in keys.items())
