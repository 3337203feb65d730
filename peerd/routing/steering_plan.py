"""The result of `shares` for a steered hostname, as the encoders and the reports read it."""

from collections.abc import Container, Iterable

from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, ClusterRoute, Reason
from peerd.routing.shares import Backend, Shares
from peerd.routing.steering_policies import SteeringPolicy


class SteeringPlan(Record, frozen=True):
    """Where the annotations send the calls of one name."""

    author: str  # the cluster whose annotations count
    routes: dict[str, ClusterRoute]  # of the clusters that steering chooses among, by link
    weighted: bool  # as in `Shares`
    standbys: frozenset[str]  # the peers that are next in line, if all these clusters are behind gateways
    after_local: frozenset[str]  # the peers that are next in line, if we alone get calls
    source: str = ""  # as in `SteeringPolicy`

    @property
    def parts(self) -> dict[str, float]:
        """Each cluster's part of the calls, from 0 to 1."""
        return {to.cluster: to.route.part or 0 for to in self.routes.values()}

    @property
    def relies_on_peers(self) -> bool:
        """Whether our own Pods must not take all calls: they get under a third, or lack `min-ready`."""
        own = self.routes[OWN_CLUSTER].route if OWN_CLUSTER in self.routes else None
        return own is None or own.reason is Reason.FEW_READY or (own.part is not None and own.part < 1 / 3)

    def whole_weight(self, ours: int) -> float:
        """Return the total weight of all clusters, if the local Pods together have the weight *ours*.

        It is 0 if this cluster gets no calls.
        """
        own = self.routes.get(OWN_CLUSTER)
        return ours / own.route.part if own is not None and own.route.part else 0


def plan_of(
    policy: SteeringPolicy, backends: Iterable[Backend], result: Shares, behind_gateways: Container[str]
) -> SteeringPlan:
    """Return the plan for the *result* that these *backends* have under a *policy*."""
    chosen = (to for to in backends if to.link in result.parts)
    routes = {to.link: ClusterRoute(to.cluster, to.link, result.routes[to.link]) for to in chosen}
    return SteeringPlan(
        policy.author,
        routes,
        result.weighted,
        standbys=result.next_in_line if all(link in behind_gateways for link in routes) else frozenset(),
        after_local=result.next_in_line if result.parts.get(OWN_CLUSTER) == 1 else frozenset(),
        source=policy.source,
    )
