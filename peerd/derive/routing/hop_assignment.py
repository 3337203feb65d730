"""The step of `assign_load` (rules.py) that decides which calls of a hostname take the local hop."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from peerd.derive.imports.imported_services import Import
from peerd.derive.routing.assignment import HopAssignment, HopFacts, NameFacts, PeerAssignment
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.bridge import Way


def route_through_hop(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Route eligible peers through the hop, the local east-west gateway, and return all peers.

    Nothing here depends on health. So when a peer dies, the hop's routes change, and little in istiod.
    """
    if name.hop is None:
        return peers
    reached = [peer.facts.imported for peer in peers if peer.facts.can_use_hop]
    bypass_reason = next(_hop_bypass_reasons(name, name.hop, reached), "")
    hop_balances = all(peer.facts.uses_hop for peer in peers) and not (name.local_endpoints or bypass_reason)
    # Any cluster may answer a call that a ztunnel has meant for one peer, so it must accept all of them.
    identities = {who for to in reached for who in to.service.identities}
    identities.update(name.hop.identities if name.local_endpoints else ())
    if len(identities) > SELECTED_ACCOUNTS.value:
        identities.clear()

    def with_hop(peer: PeerAssignment) -> PeerAssignment:
        """Return the peer with its settings for the hop, such as the identities that a retry may reach."""
        hop = HopAssignment(
            retry_identities=tuple(sorted(identities.difference(peer.identities))),
            carries_envoys=name.is_ordinary and peer.envoy.is_eligible and not bypass_reason,
            bypass_reason=bypass_reason if peer.facts.uses_hop else "",
            balances=hop_balances,
        )
        return replace(peer, hop=hop).with_envoy(keeps_locality=bool(bypass_reason or name.local_endpoints))

    # Without Pods of ours, the mirrored Pods are the same with and without the hop. If they changed at a
    # switch, istiod would drop the old ones first, and the name would have no endpoint for seconds.
    return [
        with_hop(to) if to.facts.can_use_hop and (to.facts.uses_hop or not name.local_endpoints) else to
        for to in peers
    ]


def _hop_bypass_reasons(name: NameFacts, hop: HopFacts, peers: Sequence[Import]) -> Iterator[str]:
    """Yield each reason why Envoys must call the peers' gateways directly, and not through the hop."""
    if hop.is_waypoint:  # an ingress would ask the hop for the name behind it, and might skip all waypoints
        yield "it is a waypoint"
    if hop.rule or name.selected_localities:
        yield f"{hop.rule or name.selected_localities[0][0]} chooses among the clusters"
    for to in peers:
        if to.bridged is Way.FROM_SIDECARS:  # sidecars get the same gateway, and speak no HBONE to it
            yield f"{to.origin.cluster} has a bridge for it"
        if name.has_waypoint and to.service.waypoint and not to.service.protection.spreads:
            yield f"the gateway of {to.origin.cluster} would not recognise our waypoint"
