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
    if harm.setup.may_differ and (harm.cause in {DENY, ALLOW} or harm.verb == PASSES):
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
    called = harm.place.pods[harm.ending.pod]
    theirs = _allowed(harm.place, called)
    ours = [_allowed(harm.setup.east, pod) for pod in (*harm.setup.east.pods, called)]
    return bool(theirs - {"nobody"}) and any(each and each != theirs for each in ours)


def _allowed(place: Place, pod: Pod) -> set[str]:
    return {to.callers for to in place.rules if to.action == "ALLOW" and to.version in {"", pod.version}}


@_row("A new port for metrics")
def _port_for_metrics(harm: Harm) -> bool:
    """For some port, the clusters that serve this one have fewer than half of all Pods.

    A third cluster with other policies is closed or stands by, so it does not count.
    """
    east = harm.setup.east
    places = [to for to in harm.setup.clusters.values() if to is harm.place or {*to.rules} == {*east.rules}]
    staying = [place for place in places if place.serving(harm.call.port)]
    is_crowded = any(
        0 < 2 * sum(len(to.serving(port)) for to in staying) < sum(len(to.serving(port)) for to in places)
        for port in east.numbers
    )
    return harm.cause == NO_PORT and harm.call.port in FOR_METRICS and is_crowded and harm.setup.is_addon


@_row("The main port fails over")
def _main_port_fails_over(harm: Harm) -> bool:
    """No ready Pod of ours has it. The called port is for metrics, or some cluster's Service lacks it."""
    setup, port = harm.setup, harm.call.port
    main = min(setup.east.numbers, key=FOR_METRICS.__contains__)
    is_minor = port in FOR_METRICS or any(port not in place.numbers for place in setup.clusters.values())
    fails_in_peer = harm.verb == FAILS and harm.ending.cluster != "east"
    return setup.is_addon and fails_in_peer and is_minor and not setup.east.serving(main)


@_row("Another team's route")
def _route_of_another_team(harm: Harm) -> bool:
    is_affected = (harm.verb == FAILS and harm.cause in {NO_TUNNEL, NODE_PORT, EGRESS}) or (
        harm.setup.waypoint and harm.cause in {DENY, ALLOW}
    )
    return is_affected and harm.call.caller == "edge" and "shop" not in harm.setup.route


@_row("An egress policy that does not name the Service")
def _wide_egress_policy(harm: Harm) -> bool:
    """It selects single Pods, and allows their namespace or the cluster. Or it is another team's, and allows
    the internet.
    """
    if (harm.verb, harm.cause) == (PASSES, EGRESS):
        return harm.call.caller != "shop" and any(each.to == "the internet" for each in harm.setup.egress)
    return (harm.verb, harm.cause) == (FAILS, EGRESS) and any(
        each.caller == harm.call.caller and each.to in {"the cluster", each.caller}
        for each in harm.setup.egress
    )


def limit_of(harm: Harm) -> str:
    return next((title for title, covers in TRUE_LIMITS.items() if covers(harm)), "")
