"""Annotation `solo.io/draining-weight`: takes traffic away from a cluster, for maintenance (decision D47)."""

import re

from peerd.derive.problems import name_of, warning
from peerd.model.diagnostic import Diagnostic
from peerd.model.federation import PeerInfo
from peerd.model.kube.gateway import Gateway

ANNOTATION = "solo.io/draining-weight"

_WEIGHT = re.compile(r"0|[1-9][0-9]?|100")


def draining_weight(gateway: Gateway) -> int:
    """Return the percentage of traffic to move away, from 0 to 100. An invalid value counts as 0.

    The last valid value is not used, because replicas that start at different times would disagree.
    """
    text = gateway.metadata.annotations.draining_weight
    return int(text) if _WEIGHT.fullmatch(text) else 0


def check_draining(gateway: Gateway) -> tuple[Diagnostic, ...]:
    text = gateway.metadata.annotations.draining_weight
    if not text or _WEIGHT.fullmatch(text):
        return ()
    problem = f"{text!r} is not a number from 0 to 100, so nothing is drained"
    fix = (
        "write 0 to stop draining, 1 to 99 to move that percentage of traffic away from the cluster,"
        " or 100 to send no new connections to it"
    )
    return (warning(name_of("Gateway", gateway), f"metadata.annotations[{ANNOTATION}]", problem, fix),)


def remaining_share(gateway: Gateway, info: PeerInfo | None) -> int:
    """Return a peer's share of traffic, out of WHOLE. Both the peer and our Gateway can reduce the share."""
    own = 0 if info is None else min(100, info.draining)
    return (100 - own) * (100 - draining_weight(gateway))
