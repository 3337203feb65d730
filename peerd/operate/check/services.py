"""Checks that other clusters can reach global services."""

from collections.abc import Iterator

from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Finding, Level, Line, only, summary
from peerd.operate.trees import Tree, conditions, key_of
from peerd.publish.conditions import PROBLEM
from peerd.publish.service_conditions import CONFLICT, FEDERATED, NO_WAY, REACHABLE, TAKEOVER

_PROBLEMS = {
    CONFLICT: ("True", "clusters disagree about {}", "the service, with the oldest Service's values"),
    REACHABLE: ("False", "other clusters do not reach all Pods of {}", "calls inside this cluster"),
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
    "Waypoint": "metadata.labels[istio.io/use-waypoint]",
}
"""Maps the reason of a condition to the field that the user must correct."""


def services(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that global services are the same everywhere, and that other clusters reach them."""
    shared = [tree for tree in here.items("services") if FEDERATED in conditions(tree)]
    if not shared:
        fix = "kubectl label service NAME solo.io/service-scope=global"
        yield only(Level.INFO, "no service is shared with other clusters yet", fix=fix)
        return
    findings = [finding for tree in shared for finding in _service(here, tree)]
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
        # The check `calls` reports NO_WAY.
        if condition is None or condition["status"] != bad or condition["reason"] == NO_WAY:
            continue
        fix = here.kubectl("edit", "service", metadata["name"], "--namespace", metadata["namespace"])
        if condition["reason"] == "OutsideMesh":
            fix = here.kubectl("label", "namespace", metadata["namespace"], "istio.io/dataplane-mode=ambient")
        yield Finding(
            Level.WARNING if kind == PROBLEM else Level.ERROR,
            text.format(key_of(tree)),
            f"Service/{key_of(tree)}",
            _FIELDS.get(condition["reason"], ""),
            reason=condition["message"],
            since=condition["lastTransitionTime"],
            works=works,
            fix=fix,
        )


def exported(here: ClusterFacts) -> list[Tree]:
    """Return the Services that a cluster shares with others; raises UnknownError."""
    return [
        tree
        for tree in here.items("services")
        if (conditions(tree).get(FEDERATED) or {}).get("status") == "True"
    ]
