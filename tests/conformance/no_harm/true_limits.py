"""The harms that peerd does not prevent. docs/reference/guarantees.md gives the reason for each."""

from collections.abc import Callable

from tests.conformance.no_harm.calls import ALLOW, DENY, EGRESS, INGRESS, NO_PORT, NO_TUNNEL, NODE_PORT
from tests.conformance.no_harm.harms import ENTERS, FAILS, PASSES, Harm
from tests.conformance.no_harm.setups import FOR_METRICS, Place, Pod

TRUE_LIMITS: dict[str, Callable[[Harm], bool]] = {}
"""By the title of its row, a function that says whether it covers a harm."""


def _row(title: str) -> Callable[[Callable[[Harm], bool]], object]:
    return lambda function: TRUE_LIMITS.setdefault(title, function)


@_row("Your consent")
def _consent(harm: Harm) -> bool:
    if harm.setup.may_differ and (
        harm.cause in {DENY, ALLOW} or (harm.verb, harm.cause) == (PASSES, INGRESS)
    ):
        return True
    if harm.verb == ENTERS or (harm.verb, harm.cause) == (PASSES, INGRESS):
        return bool({"the gateway", "Pods of peers"} & {*harm.place.admits, *harm.setup.east.admits})
    return False


@_row("Your steering")
def _steering(harm: Harm) -> bool:
    return harm.verb == FAILS and harm.setup.weights and harm.ending.cluster != "east"


@_row("Other ALLOW rules")
def _further_allow_rule(harm: Harm) -> bool:
    """Both clusters have ALLOW policies for that Pod, and the peer's admit somebody."""
    if harm.cause != ALLOW or harm.ending.cluster == "east":
        return False
    theirs = _allowed(harm.place, harm.place.pods[harm.ending.pod])
    ours = [_allowed(harm.setup.east, pod) for pod in harm.setup.east.pods]
    return bool(theirs - {"nobody"}) and any(each and each != theirs for each in ours)


def _allowed(place: Place, pod: Pod) -> set[str]:
    return {to.callers for to in place.rules if to.action == "ALLOW" and to.version in {"", pod.version}}


@_row("A new port for metrics")
def _port_for_metrics(harm: Harm) -> bool:
    """For some port, the clusters that serve this one have fewer than half of all Pods."""
    places = harm.setup.clusters.values()
    staying = [place for place in places if place.serving(harm.call.port)]
    is_crowded = any(
        0 < 2 * sum(len(to.serving(port)) for to in staying) < sum(len(to.serving(port)) for to in places)
        for port in harm.setup.east.numbers
    )
    return harm.cause == NO_PORT and harm.call.port in FOR_METRICS and is_crowded and harm.setup.is_addon


@_row("Another team's route")
def _route_of_another_team(harm: Harm) -> bool:
    is_affected = (harm.verb == FAILS and harm.cause in {NO_TUNNEL, NODE_PORT, EGRESS}) or (
        harm.setup.waypoint and harm.cause in {DENY, ALLOW}
    )
    return is_affected and harm.call.caller == "edge" and "shop" not in harm.setup.route


@_row("An egress policy that does not name the Service")
def _wide_egress_policy(harm: Harm) -> bool:
    """It selects single Pods, and allows their own namespace or the whole cluster."""
    return (harm.verb, harm.cause) == (FAILS, EGRESS) and any(
        each.caller == harm.call.caller and each.to in {"the cluster", each.caller}
        for each in harm.setup.egress
    )


def limit_of(harm: Harm) -> str:
    return next((title for title, covers in TRUE_LIMITS.items() if covers(harm)), "")
