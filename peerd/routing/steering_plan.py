"""The result of `shares` for a steered hostname, as the encoders and the reports read it."""

from collections.abc import Container, Iterable

from peerd.model.record import Record
from peerd.model.routing import OWN_CLUSTER, ClusterShare, Reason
from peerd.routing.shares import Backend, Shares
from peerd.routing.steering_policies import SteeringPolicy


class SteeringPlan(Record, frozen=True):
    """Where the annotations send the calls of one name."""

    author: str  # the cluster whose annotations count
    call_shares: dict[str, ClusterShare]  # of the clusters that steering chooses among, by link
    weighted: bool  # as in `Shares`
    standbys: frozenset[str]  # the peers that are next in line, if all these clusters are behind gateways
    after_local: frozenset[str]  # the peers that are next in line, if we alone get calls
    source: str = ""  # as in `SteeringPolicy`

    @property
    def parts(self) -> dict[str, float]:
        """Each cluster's part of the calls, from 0 to 1."""
        return {to.cluster: to.call_share.part or 0 for to in self.call_shares.values()}

    @property
    def relies_on_peers(self) -> bool:
        """Whether our own Pods must not take all calls: they get under a third, or lack `min-ready`."""
        own = self.call_shares[OWN_CLUSTER].call_share if OWN_CLUSTER in self.call_shares else None
        return own is None or own.reason is Reason.FEW_READY or (own.part is not None and own.part < 1 / 3)

    def whole_weight(self, ours: int) -> float:
        """Return the total weight of all clusters, if the local Pods together have the weight *ours*.

        It is 0 if this cluster gets no calls.
        """
        own = self.call_shares.get(OWN_CLUSTER)
        return ours / own.call_share.part if own is not None and own.call_share.part else 0


def plan_of(
    policy: SteeringPolicy, backends: Iterable[Backend], result: Shares, behind_gateways: Container[str]
) -> SteeringPlan:
    """Return the plan for the *result* that these *backends* have under a *policy*."""
    chosen = (to for to in backends if to.link in result.parts)
    call_shares = {to.link: ClusterShare(to.cluster, to.link, result.call_shares[to.link]) for to in chosen}
    return SteeringPlan(
        policy.author,
        call_shares,
        result.weighted,
        standbys=result.next_in_line if all(link in behind_gateways for link in call_shares) else frozenset(),
        after_local=result.next_in_line if result.parts.get(OWN_CLUSTER) == 1 else frozenset(),
        source=policy.source,
    )
