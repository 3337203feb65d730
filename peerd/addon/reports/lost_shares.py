"""Reports the steering annotations that istiod's proxies cannot follow (`--mode=addon`)."""

from peerd.addon.routing.assignment import LoadAssignment, NameFacts
from peerd.derive.combined.given_names import GivenNames
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.problems import keyed, some_of
from peerd.model.address import Locality
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import REGION
from peerd.model.problems.routing import SteeringProblem
from peerd.model.routing import Reason
from peerd.routing.steering_plan import SteeringPlan
from peerd.routing.steering_policies import SteeringPolicy

_TOLERANCE = 0.03


def lost_shares(
    engine: Engine,
    given: GivenNames,
    steering: Collection[str, SteeringPolicy],
    assignments: Collection[str, LoadAssignment],
) -> Collection[str, Diagnostic]:
    """Return at most two warnings for each steered hostname: about its shares, and about its standby."""

    def check(ctx: Context, key: str, policy: SteeringPolicy) -> dict[str, Diagnostic]:
        assignment = ctx.same(assignments)
        if assignment is None or (plan := assignment.name.plan) is None:
            return {}
        scoped = ctx.get(given.global_services.scoped, policy.service)
        place = scoped.info.where if scoped else f"Service/{policy.service}", policy.steering.field
        problem = _why_shares_differ(place, key, policy, assignment, plan) if plan.weighted else None
        found = keyed([problem], problem.code) if problem else {}
        if cause := _why_errors_move_nothing(assignment, plan):
            rule = next(to.rule for to in assignment.name.requests.policies if to.detects_outliers)
            found |= keyed([SteeringProblem.NoFailoverOnErrors(*place, rule, *cause)])
        return found

    return engine.derive_many("shares that do not hold", steering, check, joined=(assignments,))


def _why_shares_differ(
    place: tuple[str, str], key: str, policy: SteeringPolicy, assignment: LoadAssignment, plan: SteeringPlan
) -> Diagnostic | None:
    """Return the strongest reason. addon_limits.py reports a traffic distribution."""
    name = assignment.name
    if rule := _prefers_zone(name):
        return SteeringProblem.OutlierDetectionBeforeSteering(*place, rule)
    if left_out := _on_other_kind_of_network(assignment):
        return SteeringProblem.SharesAcrossNetworks(*place, key.partition("/")[2], some_of(left_out))
    if name.local_weights.obstacle:
        return SteeringProblem.WeightsAreRounded(*place, name.local_weights.obstacle)
    is_coarse = policy.steering.weights and not name.local_weights.is_granted and _is_coarse(assignment, plan)
    return SteeringProblem.WeightsTooCoarse(*place) if is_coarse else None


def _prefers_zone(name: NameFacts) -> str:
    """Return the DestinationRule whose outlier detection keeps Envoys with our Pods, or ""."""
    if name.preference.levels or all(pods.locality == Locality() for pods in name.local_endpoints):
        return ""
    return next((policy.rule for policy in name.requests.policies if policy.prefers_own_zone), "")


def _why_errors_move_nothing(assignment: LoadAssignment, plan: SteeringPlan) -> tuple[str, str] | None:
    """Return why Envoys with outlier detection have no standby behind our Pods, and what would help."""
    name = assignment.name
    waiting = [to for to in assignment.peers if to.link in plan.after_local and to.envoy.is_eligible]
    if not name.detects_outliers or any(to.envoy.weight for to in assignment.peers):
        return None
    if any(to.is_rounded_away and to.envoy.is_eligible and to.has_room for to in assignment.peers):
        return "its share is rounded to 0", "give it a larger share, or run more Pods here"
    if all(plan.call_shares[to.link].call_share.reason is Reason.NO_WEIGHT for to in waiting):
        return None  # there is no standby, or this is the first step of a weighted rollout
    if all(to.is_direct for to in waiting):
        return "it is on our network", "use the traffic distribution PreferClose in place of the annotation"
    return _why_envoys_prefer_nothing(name)


def _why_envoys_prefer_nothing(name: NameFacts) -> tuple[str, str]:
    """Return why Envoys would not call our Pods before a peer's gateway, and what would help."""
    if name.has_default_outliers:
        return (
            "istiod prefers no locality without a DestinationRule",
            "give the Service a DestinationRule with outlierDetection",
        )
    if all(policy.puts_gateways_last for policy in name.requests.policies):
        return "our nodes are not all in a region of our Pods", f"give the nodes the label {REGION}"
    return (
        "not all requests prefer our region",
        "give each port and routed subset outlier detection, with the default localityLbSetting",
    )


def _on_other_kind_of_network(assignment: LoadAssignment) -> list[str]:
    """Return the peers that lose their share of a global name to those that ztunnels reach another way."""
    name = assignment.name
    if name.is_ordinary or name.has_waypoint:
        return []
    called = {peer.is_direct for peer in assignment.peers if peer.cluster in assignment.fractions}
    return [to.cluster for to in assignment.peers if to.call_share.part and called == {not to.is_direct}]


def _is_coarse(assignment: LoadAssignment, plan: SteeringPlan) -> bool:
    """Return whether rounding alone takes the shares far from the weights.

    A drain and `min-ready` are always rounded, and a peer that is left out has a reason of its own.
    """
    plain = Reason.SERVING, Reason.SMALL_SHARE, Reason.NO_WEIGHT
    call_shares = (
        *plan.call_shares.values(),
        *(to for to in assignment.call_shares if to.peer in plan.call_shares),
    )
    if (
        not assignment.fractions
        or assignment.name.preference.levels
        or any(to.call_share.reason not in plain for to in call_shares)
    ):
        return False
    return any(abs(assignment.fractions.get(to, 0) - part) > _TOLERANCE for to, part in plan.parts.items())
