"""The step of `assign_load` (rules.py) that decides which calls of a hostname take the local hop."""

from collections.abc import Sequence

from msgspec.structs import replace

from peerd.addon.routing.assignment import (
    MESH_LOCALITY_RULE,
    HopAssignment,
    HopFacts,
    NameFacts,
    PeerAssignment,
)
from peerd.derive.attachments.routes import distributed_to
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.imports.imported_services import Import
from peerd.derive.incremental.engine import Context
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.names.global_names import GlobalName
from peerd.limits import SELECTED_ACCOUNTS
from peerd.model.bridge import Way


def route_through_hop(name: NameFacts, peers: list[PeerAssignment]) -> list[PeerAssignment]:
    """Route eligible peers through the hop, the local east-west gateway, and return all peers.

    Nothing here depends on health. So when a peer dies, the hop's routes change, and little in istiod.
    """
    if name.hop is None:
        return peers
    reached = [peer.facts.imported for peer in peers if peer.facts.can_use_hop]
    bypass_reason = hop_bypass_reason(name.hop, reached, has_waypoint=name.has_waypoint)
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


def hop_facts(ctx: Context, given: GivenNames, name: GlobalName) -> HopFacts:
    """Return what decides whether Envoys can call a hostname through the hop."""
    names, is_ordinary = given.global_services, ctx.get(given.hostnames.table, name.key)
    imports = () if is_ordinary else names.offers_of(ctx, name.key)
    hosts = name.host, *sorted({alias for to in imports for alias in to.aliases})
    rules = [
        str(rule) for to in hosts if (rule := names.traffic.that_chooses_cluster(ctx, name.namespace, to))
    ]
    areas = distributed_to(given.mesh.of(ctx).config.locality_lb_setting) if is_ordinary else ()
    rules += [MESH_LOCALITY_RULE for to in areas if to.region or to.zone]
    return HopFacts(any(port.number == HBONE_PORT for port in name.ports), next(iter(rules), ""))


def hop_bypass_reason(hop: HopFacts, peers: Sequence[Import], *, has_waypoint: bool) -> str:
    """Return why Envoys must call the peers' gateways directly, and not through the hop, or ""."""
    if hop.is_waypoint:  # an ingress would ask the hop for the name behind it, and might skip all waypoints
        return "it is a waypoint"
    if hop.rule:
        return f"{hop.rule} chooses among the clusters"
    for to in peers:
        if to.bridged is Way.FROM_SIDECARS:  # sidecars get the same gateway, and speak no HBONE to it
            return f"{to.origin.cluster} has a bridge for it"
        if has_waypoint and to.service.waypoint and not to.service.protection.spreads:
            return f"the gateway of {to.origin.cluster} would not recognise our waypoint"
    return ""
