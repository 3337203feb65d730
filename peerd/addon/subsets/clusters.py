"""Finds the clusters that could serve each routed subset, so that `drain` can name those that would fail."""

from peerd.addon.routing.assignment import LoadAssignment
from peerd.addon.subsets.records import SubsetAssignment
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.routing.traffic_distribution import localities_of

_Clusters = dict[str, tuple[str, ...]]  # by the name of a subset


def clusters_of_subsets(
    engine: Engine,
    given: GivenWorkloads,
    assignments: Collection[str, LoadAssignment],
    subsets: Collection[str, SubsetAssignment],
) -> Collection[str, _Clusters]:
    """Return the collection that has, for each hostname, the subsets to which a route sends requests."""

    def routed(ctx: Context, key: str, assignment: LoadAssignment) -> _Clusters | None:
        by_labels, host = ctx.same(subsets), key.partition("/")[2]
        clusters = _by_place(assignment) | (_by_labels(by_labels) if by_labels else {})
        routes = given.global_services.traffic.of_ingresses(ctx, host) if clusters else ()
        used = {to.subset for route in routes for to in route.backends if to.host == host and to.weight}
        return {subset: clusters[subset] for subset in sorted(used & clusters.keys())} or None

    return engine.derive("clusters of routed subsets", assignments, routed, joined=(subsets,))


def _by_place(assignment: LoadAssignment) -> _Clusters:
    """Return the clusters with ready Pods in each subset that selects a cluster, network or locality."""
    name = assignment.name
    areas = dict(subset for rule in reversed(name.traffic_rules) for subset in rule.subsets)
    if not areas:
        return {}
    places = [(pods.locality, name.cluster, pods.network) for pods in name.local_endpoints]
    for to in (peer.facts.imported for peer in assignment.peers):
        places += ((locality, to.origin.cluster, to.origin.network) for locality in localities_of(to))
    return {
        subset: tuple(sorted({place[1] for place in places if area.has(*place)}))
        for subset, area in areas.items()
        if area is not None
    }


def _by_labels(assignment: SubsetAssignment) -> _Clusters:
    """Return the clusters whose Pods each subset gets, or would get as its last resort."""
    name, clusters = assignment.whole.name, {}
    for subset in reversed(name.subsets):  # the most exact rule wins
        usable = [name.cluster] if subset in assignment.local else []
        usable += (
            to.peer.cluster
            for to in assignment.peers
            if any(pods.obstacle is None or pods.obstacle.allows_last_resort for pods in to.of(subset))
        )
        clusters[subset.name] = tuple(sorted(usable))
    return clusters
