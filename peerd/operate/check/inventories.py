"""The check of the inventories that peerd reads next to the cluster's own objects."""

from collections.abc import Iterator

from peerd.model.diagnostic import INVENTORY_FIELD, INVENTORY_PLACE, Level
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.check.findings import Finding, Line, summary
from peerd.operate.trees import Tree


def inventories(here: ClusterFacts, _mesh: Mesh) -> Iterator[Line]:
    """Check that each replica gets complete answers, and that all entries are accepted and written."""
    here.page("diagnostics")
    findings = dict.fromkeys(
        _finding(each)
        for replica in here.replicas
        for each in replica.pages.get("diagnostics", ())
        if each.get("where", "").startswith(INVENTORY_PLACE)
    )
    yield Line(summary(list(findings), "peerd reports no problem with an inventory"), tuple(findings))


def _finding(problem: Tree) -> Finding:
    level = Level.ERROR if problem["severity"] == "error" else Level.WARNING
    if problem["field"] == INVENTORY_FIELD:
        works = "the cluster's own services, and calls to the workloads that are already known"
        text = f"{problem['where']} is not current"
        return Finding(level, text, reason=problem["message"], works=works, fix=problem["fix"])
    text = f"{problem['where']} has a problem with {problem['object']}"
    return Finding(level, text, problem["object"], problem["field"], problem["message"], fix=problem["fix"])
