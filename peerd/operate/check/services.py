"""Checks that other clusters can reach global services."""

from collections.abc import Iterator

from peerd.model.diagnostic import Level
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Finding, Line, only, summary
from peerd.operate.trees import Tree, conditions, key_of
from peerd.publish.conditions import PROBLEM
from peerd.publish.service_conditions import CONFLICT, FEDERATED, NO_WAY, REACHABLE, ROUTED, TAKEOVER, WAITING

_PROBLEMS = {
    CONFLICT: ("True", "clusters disagree about {}", "the service, with the oldest Service's values"),
    REACHABLE: ("False", "other clusters do not reach all Pods of {}", "calls inside this cluster"),
    ROUTED: ("False", "no cluster serves {}", ""),
    TAKEOVER: ("False", "the ordinary name of {} stays local", "its global name"),
    PROBLEM: ("True", "{} has a field that does not work as written", "the Service without that field"),
}
"""For each condition type: the status that shows a problem, the problem's text, and what still works."""

_FIELDS = {
    "PortConflict": "spec.ports",
    "TrafficDistributionConflict": "spec.trafficDistribution",
    "LabelsConflict": "metadata.labels[solo.io/service-scope]",
    "OutsideMesh": "spec.selector",
    "Sidecars": "spec.selector",
    "NoEndpoints": "spec.selector",
    "NoTargetPort": "spec.ports",
    "Waypoint": "metadata.labels[istio.io/use-waypoint]",
}
"""Maps the reason of a condition to the field that the user must correct."""

_OBSTACLES = {
    "NoTargetPort": (Level.ERROR, "a port of {} leads to no Pod"),
    "NotReady": (Level.ERROR, "{} has no ready Pod"),
    "NoEndpoints": (Level.WARNING, "no cluster serves {}"),  # it may be scaled to zero
    "OnlyElsewhere": (Level.INFO, "only other clusters serve {}"),
    "Policy": (Level.WARNING, "{} admits no caller from another cluster"),
    "BridgePolicy": (Level.WARNING, "{} admits no call over its bridge"),
    "BridgeEnvoy": (Level.ERROR, "the bridge of {} refuses all sidecars"),
    WAITING: (Level.UNKNOWN, "{} is new, and has no ready Pod yet"),
}
"""The level and the text for those reasons that differ from their condition's."""

_FIXED_ELSEWHERE = frozenset({"NotReady", "Policy", "BridgePolicy", "BridgeEnvoy", WAITING})


def services(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that global services are the same everywhere, and that other clusters reach them."""
    shared = [tree for tree in here.items("services") if FEDERATED in conditions(tree)]
    # A Service that a mistake keeps from being global has only the condition PROBLEM.
    findings = [finding for tree in here.items("services") for finding in _service(here, tree)]
    if not shared and not findings:
        fix = "kubectl label service NAME solo.io/service-scope=global"
        yield only(Level.INFO, "no service is shared with other clusters yet", fix=fix)
        return
    names = Finding(
        Level.OK,
        f"global services: {len(shared)}",
        details=tuple(conditions(tree)[FEDERATED]["message"] for tree in shared),
    )
    yield Line(summary(findings, f"{names.text}; none has a problem"), (names, *findings))


def _service(here: ClusterFacts, tree: Tree) -> Iterator[Finding]:
    by_type, metadata = conditions(tree), tree["metadata"]
    for kind, (bad, text, works) in _PROBLEMS.items():
        condition = by_type.get(kind)
        # The check `calls` reports NO_WAY. If there is REACHABLE, it says more than ROUTED.
        if condition is None or condition["reason"] == NO_WAY or (kind == ROUTED and REACHABLE in by_type):
            continue
        if condition["status"] != bad and condition["reason"] != WAITING:
            continue
        usual = Level.WARNING if kind == PROBLEM else Level.ERROR, text
        level, title = _OBSTACLES.get(condition["reason"], usual)
        fix = here.kubectl("edit", "service", metadata["name"], "--namespace", metadata["namespace"])
        if "dataplane-mode=ambient" in condition["message"]:
            fix = here.kubectl("label", "namespace", metadata["namespace"], "istio.io/dataplane-mode=ambient")
        elif condition["reason"] in _FIXED_ELSEWHERE or kind == ROUTED:
            fix = ""  # the reason has it, or the Service is not at fault
        yield Finding(
            level,
            title.format(key_of(tree)),
            f"Service/{key_of(tree)}",
            _FIELDS.get(condition["reason"], ""),
            reason=condition["message"],
            since=condition["lastTransitionTime"],
            works="" if condition["reason"] in _OBSTACLES else works,
            fix=fix,
        )


def exported(here: ClusterFacts) -> list[Tree]:
    """Return the Services that a cluster shares with others; raises UnknownError."""
    return [
        tree
        for tree in here.items("services")
        if (conditions(tree).get(FEDERATED) or {}).get("status") == "True"
    ]
