"""Annotation `solo.io/draining-weight`: takes traffic away from a cluster, for maintenance (decision D47)."""

from peerd.model.federation import PeerInfo
from peerd.model.keys import DRAINING_WEIGHT
from peerd.model.kube.gateway import Gateway


def remaining_share(gateway: Gateway, info: PeerInfo | None) -> int:
    """Return a peer's share of traffic, out of WHOLE. Both the peer and our Gateway can reduce the share."""
    own = 0 if info is None else min(100, info.draining)
    return (100 - own) * (100 - DRAINING_WEIGHT.read(gateway.metadata))
