"""The differences of each global name. They are computed on request, so a peer's digests cause no work."""

from collections.abc import Iterable, Iterator

from peerd.derive.differences.digests import Digests, OwnPolicies, label_hashes
from peerd.derive.differences.groups import Groups
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.incremental.engine import Context, Engine
from peerd.derive.labels import Labels, contains
from peerd.derive.local.pod_facts import PodShape
from peerd.derive.names.generated_names import is_per_pod_or_cluster
from peerd.derive.policy.normal_forms import Meaning, combine, unpack
from peerd.derive.policy.targets import Place
from peerd.model.differences import AppliedPolicy, Aspect, Comparison, PolicyDigests
from peerd.model.federation import FederatedService
from peerd.status.comparison import Exporter, Pod, compare

_Key = tuple[str, PodShape]


class Differences:
    """Reads the derived tables. Any thread may use this class, as with `ServedNames`."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, groups: Groups, digests: Digests, exports: Summaries
    ) -> None:
        self._cluster = given.settings.cluster_id
        self._endpoints = given.endpoints
        self._definitions = given.global_services.definitions.values
        self._imports = given.global_services.imports.values
        self._exports = exports.table.values
        self._members = groups.members.values
        self._own = digests.table.values
        self._exported = engine.derive_many(
            "ordinary names of exported services", digests.table, lambda _ctx, _key, own: {own.service: True}
        )
        labels = engine.derive_many("labels of exported Pods", given.kinds.shapes, self._labels_by_service)
        self._labels = engine.index("labels by service", labels, lambda key, _labels: (key[0],)).values

    def _labels_by_service(self, ctx: Context, shape: PodShape, _shape: PodShape) -> dict[_Key, Labels]:
        return {
            (entry.service, shape): shape.labels
            for entry in ctx.ask(self._endpoints.pod, shape).services
            if ctx.get(self._exported, entry.service)
        }

    def of(self, key: str) -> Comparison:
        """Compare the clusters that export the global name *key*. Its aliases have no differences."""
        definitions = self._definitions.get(key, ())
        if len(definitions) < 2 or is_per_pod_or_cluster(definitions[0].name):
            return Comparison()
        service, host = f"{definitions[0].namespace}/{definitions[0].name}", definitions[0].host
        own, exporters, ours = None, [], self._exports.get(service)
        is_main = ours is not None and ours.main_host == host
        for definition in definitions:
            if definition.peer:
                imported = self._imports.get((definition.peer, service))
                if imported is not None and (imported.service.global_host == host or is_main):
                    theirs, stale = imported.service, imported.origin.stale
                    exporters.append(_exporter(definition.cluster, theirs, theirs.policies, stale=stale))
            elif ours is not None and is_main:
                own = self._own.get(service)
                exporters.append(_exporter(self._cluster, ours, None if own is None else own.digests))
        return compare(
            exporters, self._cluster, lambda: [Pod(label_hashes(each)) for each in self._pods(own)]
        )

    def applied(self, service: str, aspects: Iterable[Aspect]) -> list[AppliedPolicy] | None:
        """Return our policies of these *aspects* for `<namespace>/<name>`; None if we do not export it."""
        own = self._own.get(service)
        if own is None:
            return None
        wanted = set(aspects)
        return sorted({each for each in self._applied(own) if each.aspect in wanted})

    def _applied(self, own: OwnPolicies) -> Iterator[AppliedPolicy]:
        pods = [dict(each) for each in self._pods(own)]
        for place in (*own.surely, *own.perhaps):
            further = tuple(label for label in place.selector if label not in own.selector)
            is_within = bool(own.selector) and contains(dict(place.selector), own.selector)
            if not further or is_within or any(contains(pod, further) for pod in pods):
                for each in self._members.get(place, ()):
                    if each.mtls is None:
                        yield _applied(Aspect.AUTHORIZATION, each, further)
                    else:
                        yield _applied(Aspect.AUTHENTICATION, each, (further, *_level(place), each.mtls.text))
        for name, places in {"local": own.by_ordinary_name, "global": own.by_global_name}.items():
            members = (each for place in places for each in self._members.get(place, ()) if each.rules)
            yield from (_applied(Aspect.WAYPOINT_AUTHORIZATION, each, name) for each in members)

    def _pods(self, own: OwnPolicies | None) -> tuple[Labels, ...]:
        return () if own is None else self._labels.get(own.service, ())


def _exporter(
    cluster: str, service: FederatedService, digests: PolicyDigests | None, *, stale: bool = False
) -> Exporter:
    return Exporter(cluster, digests, bool(service.waypoint), bool(service.identities), stale)


def _level(place: Place) -> tuple[str, bool]:
    return place.namespace, bool(place.selector)


def _applied(aspect: Aspect, policy: Meaning, how: object) -> AppliedPolicy:
    written, meant = combine(unpack(sum(policy.rules)), about=how)
    return AppliedPolicy(aspect, policy.object, (f"{written:016x}", f"{meant:016x}"))
