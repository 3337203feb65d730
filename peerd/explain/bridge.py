"""Calls that reach Pods with a sidecar over the bridge of another cluster's gateway."""

from fractions import Fraction

from peerd.explain.caller import Caller
from peerd.explain.facts import details_of, dig
from peerd.explain.records import own_port
from peerd.explain.steps import Result, Step, StepKind
from peerd.explain.view import View
from peerd.model.address import Service, Workload
from peerd.model.bridge import Callers
from peerd.model.keys import BRIDGE
from peerd.model.problems.calls import CallProblem


def behind_bridge(service: Service, port: int, view: View) -> list[Workload]:
    """Return the Pods to which the bridge leads; none if it is closed."""
    ready = view.records.ready(service) if _callers(service, view) else ()
    return [each for each in ready if view.has_sidecar(each) and own_port(service, each, port) is not None]


def bridge_step(service: Service, caller: Caller, view: View, share: Fraction) -> Step:
    callers, who = _callers(service, view), caller.identity
    if (
        caller.workload.name
        and who
        and not any(e.include(who.namespace, who.service_account) for e in callers)
    ):
        problem = CallProblem.BridgeRefusesCaller.of(f"{who.namespace}/{who.service_account}")
        return view.fails(StepKind.GATEWAY, problem, share)
    text = "the call takes the bridge, so the Pods see the gateway's identity and not the caller's"
    return view.step(StepKind.GATEWAY, Result.OK, text, share=share)


def _callers(service: Service, view: View) -> tuple[Callers, ...]:
    tree = view.service_object(service)
    if view.from_objects:  # its problems were found without the cluster's gateways
        is_open = details_of(tree).bridged
    else:
        problems = view.served.problems_of(f"Service/{service.namespace}/{service.name}")
        is_open = all(each.field != BRIDGE.field for each in problems)
    try:
        return BRIDGE.parse(dig(tree, "metadata", "annotations", BRIDGE.name) or "") if is_open else ()
    except ValueError:
        return ()
