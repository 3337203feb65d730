"""Harms that peerd still does, although no true limit allows them. docs/reference/guarantees.md lists them.

They are counted apart, so that they hide no new harm. test_calls.py fails once one of them is mended.
"""

from tests.conformance.no_harm.calls import EGRESS, INGRESS, INGRESS_GATEWAY
from tests.conformance.no_harm.harms import FAILS, PASSES, Harm
from tests.conformance.no_harm.setups import FOR_METRICS

INTERNET = "an egress policy for the internet lets its Pods call a peer's public gateway"
ONLY_METRICS = "no peer stands by while our ready Pods serve only ports for metrics"
ONLY_OWN_PORTS = (
    "no peer stands by while our ready Pods lack the main port, and serve only ports that it lacks"
)
WALLED_WAYPOINT = "an ingress gateway enters a peer's waypoint that may not call its own Pods"


def open_fault_of(harm: Harm) -> str:
    setup, kind = harm.setup, (harm.verb, harm.cause)
    if kind == (PASSES, EGRESS) and any(to.to == "the internet" for to in setup.egress):
        return INTERNET
    if kind == (FAILS, INGRESS) and setup.waypoint and harm.call.caller == INGRESS_GATEWAY:
        return WALLED_WAYPOINT if {*harm.place.admits} <= {"nobody", "the gateway", "Pods of peers"} else ""
    served = {port for port in setup.east.numbers if setup.east.serving(port)}
    has_only_metrics = served <= FOR_METRICS and not FOR_METRICS.issuperset(setup.east.numbers)
    if not (setup.is_addon and harm.verb == FAILS and harm.ending.cluster != "east"):
        return ""
    main_port = min(setup.east.numbers, key=lambda port: port in FOR_METRICS)
    common = set.intersection(*({*place.numbers} for place in setup.clusters.values()))
    has_only_own = main_port not in served and served.isdisjoint(common - FOR_METRICS)
    return ONLY_METRICS if has_only_metrics else ONLY_OWN_PORTS if has_only_own else ""
