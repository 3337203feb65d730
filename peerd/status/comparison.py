"""Compares the digests that several clusters have for one global service."""

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from peerd.model.differences import (
    NO_POLICY,
    Aspect,
    Comparison,
    Difference,
    Gap,
    NotCompared,
    PolicyDigests,
    SelectorDigest,
)
from peerd.model.record import Record

Pod = frozenset[int]
"""The hashes of a Pod's labels."""

_READINGS = (0, 1)  # of a Digest


class Exporter(Record, frozen=True):
    """A cluster that exports the service."""

    cluster: str
    digests: PolicyDigests | None
    waypoint: bool = False
    has_pods: bool = True
    stale: bool = False


_Variants = Mapping[PolicyDigests, Sequence[str]]  # the clusters that have each
_Reader = Callable[[PolicyDigests, int], Hashable]  # takes the number of a reading


def compare(exporters: Sequence[Exporter], own: str, own_pods: Callable[[], Collection[Pod]]) -> Comparison:
    """*own_pods* returns the service's Pods in our cluster *own*. It is called only if they matter."""
    if len(exporters) < 2:
        return Comparison()
    gaps: list[NotCompared] = []
    compared: list[tuple[Exporter, PolicyDigests]] = []
    is_served = any(each.has_pods for each in exporters)
    for each in exporters:
        if each.digests is None or each.stale:
            gaps.append(NotCompared(each.cluster, Gap.STALE if each.stale else Gap.SILENT))
        elif is_served and not (each.has_pods or each.waypoint or each.digests.in_namespace):
            gaps.append(NotCompared(each.cluster, Gap.ONLY_CALLS))
        else:
            compared.append((each, each.digests))
    if len({(each.waypoint, digests) for each, digests in compared}) < 2:
        return Comparison((), tuple(gaps), len(compared))
    gaps += [NotCompared(each.cluster, Gap.MEANT) for each, digests in compared if digests.may_differ]

    def variants(aspect: Aspect, *, with_waypoint: bool | None = None) -> _Variants:
        found: dict[PolicyDigests, list[str]] = {}
        for each, digests in compared:
            if aspect not in digests.may_differ and with_waypoint in {None, each.waypoint}:
                found.setdefault(digests, []).append(each.cluster)
        return found

    of_pods = {aspect: variants(aspect) for aspect in (Aspect.AUTHORIZATION, Aspect.AUTHENTICATION)}
    pods, missed = _pods_to_try(
        {**of_pods[Aspect.AUTHORIZATION], **of_pods[Aspect.AUTHENTICATION]}, own, own_pods
    )
    sides = [_clusters(variants(Aspect.WAYPOINT, with_waypoint=has).values()) for has in (True, False)]
    differences = (
        *(_at_pods(aspect, each, pods) for aspect, each in of_pods.items()),
        Difference(Aspect.WAYPOINT, tuple(sides)) if all(sides) else None,
        _difference(
            Aspect.WAYPOINT_AUTHORIZATION,
            variants(Aspect.WAYPOINT_AUTHORIZATION, with_waypoint=True),
            lambda digests, reading: digests.at_waypoint[reading],
        ),
    )
    return Comparison(tuple(filter(None, differences)), (*gaps, *missed), len(compared))


def _pods_to_try(
    variants: _Variants, own: str, own_pods: Callable[[], Collection[Pod]]
) -> tuple[list[Pod], list[NotCompared]]:
    """Return the Pods whose policies are compared, and what they cannot show."""
    unlisted = [clusters for digests, clusters in variants.items() if digests.unlisted != NO_POLICY]
    if unlisted:
        differ = len(_groups(variants, lambda digests, reading: digests.unlisted[reading])) > 1
        return [Pod()], [NotCompared(each, Gap.TOO_MANY) for each in _clusters(unlisted) if differ]
    selectors = {selector for digests in variants for selector in digests.selectors}
    if not selectors:
        return [Pod()], []
    # Such a selector can only mean Pods of this service, wherever they run.
    imagined = {Pod(each.labels) for each in selectors if each.within}
    used = {label for each in selectors for label in each.labels}
    if ours := {pod & used for pod in own_pods()}:
        return sorted(ours | imagined, key=sorted), []
    differ = len(_groups(variants, _doubtful_selectors)) > 1
    return sorted({Pod()} | imagined, key=sorted), [NotCompared(own, Gap.NO_PODS)] if differ else []


def _doubtful_selectors(digests: PolicyDigests, reading: int) -> Hashable:
    return frozenset(
        (each.labels, each.authorization[reading], each.authentication and each.authentication[reading])
        for each in digests.selectors
        if not each.within
    )


def _at_pods(aspect: Aspect, variants: _Variants, pods: Iterable[Pod]) -> Difference | None:
    """Return the difference for the first Pod that has one."""
    read = _rules if aspect is Aspect.AUTHORIZATION else _modes
    return next(filter(None, (_difference(aspect, variants, partial(read, pod)) for pod in pods)), None)


def _selecting(pod: Pod, digests: PolicyDigests) -> Iterator[SelectorDigest]:
    return (each for each in digests.selectors if pod.issuperset(each.labels))


def _rules(pod: Pod, digests: PolicyDigests, reading: int) -> Hashable:
    """Return the digest of all rules that apply to a Pod.

    A digest of rules is the sum of their hashes, so the digests of several selectors add up.
    """
    parts = (digests.authorization, *(each.authorization for each in _selecting(pod, digests)))
    return sum(part[reading] for part in parts) % (1 << 64)


def _modes(pod: Pod, digests: PolicyDigests, reading: int) -> Hashable:
    selected = [each.authentication for each in _selecting(pod, digests) if each.authentication is not None]
    return frozenset(each[reading] for each in selected or (digests.authentication,))


def _difference(aspect: Aspect, variants: _Variants, read: _Reader) -> Difference | None:
    groups = _groups(variants, read)
    return Difference(aspect, groups) if len(groups) > 1 else None


def _groups(variants: _Variants, read: _Reader) -> tuple[tuple[str, ...], ...]:
    """Group the clusters that agree, in the reading in which most do. The smallest group is first."""
    results = []
    for reading in _READINGS:
        groups: dict[Hashable, list[Sequence[str]]] = {}
        for digests, clusters in variants.items():
            groups.setdefault(read(digests, reading), []).append(clusters)
        results.append(list(groups.values()))
    fewest = min(results, key=len)
    return tuple(sorted(map(_clusters, fewest), key=lambda group: (len(group), group)))


def _clusters(lists: Iterable[Sequence[str]]) -> tuple[str, ...]:
    return tuple(sorted(cluster for each in lists for cluster in each))
