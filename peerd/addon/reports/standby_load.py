"""Warns if the local Pods get the calls of a larger peer as a side effect of a rule (`--mode=addon`).

A traffic distribution or a steering annotation asks for standbys, so it causes no warning.
"""

from collections import defaultdict

from msgspec.structs import replace

from peerd.addon.routing.assignment import LoadAssignment, NameFacts, PeerAssignment
from peerd.addon.routing.tables import IstiodTables
from peerd.derive.attachments.protections import ATTACHED_FIELD
from peerd.derive.attachments.traffic_policies import locality_rule
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.services import ServiceInfo
from peerd.derive.problems import keyed, some_of
from peerd.model.dangers import Proxies
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import count_healthy
from peerd.model.problems.addon import AddonProblem
from peerd.routing.steering_policies import SteeringPolicy
from peerd.routing.traffic_distribution import localities_of


class StandbyLoad:
    """Keeps the warnings `LargerPeerStandsBy` in `diagnostics`."""

    def __init__(
        self,
        engine: Engine,
        given: GivenNames,
        tables: IstiodTables,
        assignments: Collection[str, LoadAssignment],
    ) -> None:
        self._given, self._waypoints, self._steering = given, tables.routing.waypoints, tables.steering.table
        self.diagnostics = engine.derive_many("larger peers that stand by", assignments, self._check)

    def _check(self, ctx: Context, key: str, assignment: LoadAssignment) -> dict[str, Diagnostic]:
        """Return a warning if a peer with more ready Pods than we have stands by, and nobody asked for it."""
        name, local_pods = assignment.name, count_healthy(assignment.name.local_endpoints)
        larger = (
            [peer for peer in assignment.peers if peer.ready_pods > local_pods]
            if local_pods and name.serves_locally
            else []
        )
        info = ctx.get(self._given.hostnames.table, key) if larger and not name.override_shares else None
        if info is None or _asks_for_standbys(name, ctx.get(self._steering, key)):
            return {}
        by_cause = defaultdict(list)
        for peer in larger:
            if cause := self._cause(ctx, info, name, peer):
                by_cause[cause].append(peer)
        if not by_cause:
            return {}
        standbys = [peer for peers in by_cause.values() for peer in peers]
        every = local_pods + sum(peer.ready_pods for peer in assignment.peers)
        factor = every // (every - sum(peer.ready_pods for peer in standbys))
        # A power of two rarely changes, so scaling does not rewrite the status.
        load = f"at least {1 << (factor.bit_length() - 1)} times" if factor > 1 else "more than"
        facts = load, some_of(peer.cluster for peer in standbys), some_of(by_cause)
        return keyed([AddonProblem.LargerPeerStandsBy(info.where, ATTACHED_FIELD, *facts)], "standby load")

    def _cause(self, ctx: Context, info: ServiceInfo, name: NameFacts, peer: PeerAssignment) -> str:
        """Return why callers leave the peer out while there is a ready local Pod, or "" if they call it."""
        imported, host = peer.facts.imported, info.service.hostname
        if cause := self._waypoints.standby_cause(ctx, info, imported, host):
            return cause
        for danger in peer.call_share.keeping_out:
            if danger.is_fault or danger.proxies is not Proxies.ENVOYS:  # or else no Envoy is known to call
                return danger.cause
        if peer.is_direct and not {pods.locality for pods in name.local_endpoints}.isdisjoint(
            localities_of(imported)
        ):
            return ""
        usual = locality_rule(self._given.mesh.of(ctx).config.locality_lb_setting)
        others = (rule for rule in name.traffic_rules if rule not in name.attached_rules)
        for policy in (
            *name.requests.policies,
            *(to for rule in others for to in rule.policies if not to.subset),
        ):
            if replace(policy, locality=policy.locality or usual).prefers_own_zone:
                return f"the outlier detection of {policy.rule} makes Envoys prefer their zone"
        return ""


def _asks_for_standbys(name: NameFacts, policy: SteeringPolicy | None) -> bool:
    """Return whether the Service's owner wants peers to stand by, by a traffic distribution or steering."""
    if policy is not None and policy.binds_us:
        return not policy.moves_our_calls
    return bool(name.preference.scopes or name.preference.stays_on_node)
