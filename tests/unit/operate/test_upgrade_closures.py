"""Before an upgrade changes anything, its plan lists the Services that the new release closes."""

import pytest
from msgspec.structs import replace

from peerd.model.problems.waypoints import ClosedProblem
from peerd.model.protection import CLOSING_RULES
from peerd.operate import links
from tests.support.builders.attached import SERVER, TO_SERVICE, policy, waypoint
from tests.support.builders.kube_objects import HTTP, namespace, service
from tests.support.fakes.running_istio import Meshes
from tests.support.rigs.two_waypoints import BOUND, GLOBAL
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, succeed

UPGRADE = JOIN.replace("peerd:1", "peerd:2") + " --dry-run"


@pytest.mark.provokes("UpgradeCloses", "UpgradeNotPreviewed")
def test_the_plan_lists_what_a_cluster_with_fewer_rules_would_close(monkeypatch):
    meshes = Meshes(monkeypatch)
    east, west = apart(meshes)
    succeed(meshes, JOIN)
    # The running peerd has closed these global names already.
    shown = [
        ClosedProblem.AddedNameClosed(f"Service/shop/{name}", "", *"ab") for name in ("reviews", "ported")
    ]
    rules = 0

    async def overview(cluster):
        return replace(await links.read_overview(cluster), closing_rules=rules)

    async def today(_cluster):
        return shown, []

    monkeypatch.setattr("peerd.operate.upgrade_closures.read_overview", overview)
    monkeypatch.setattr("peerd.operate.upgrade_closures._today", today)
    names = "reviews", "ported", "fine"
    services = [service(name, GLOBAL | BOUND, ports=[HTTP], selector={"app": "reviews"}) for name in names]
    for cluster in (east, west):
        for tree in (namespace("shop"), *waypoint(), SERVER, *services):
            cluster.api.put(tree)
    west.api.put(policy(TO_SERVICE))
    west.api.put(policy(TO_SERVICE | {"name": "ported"}, name="ported", ports=["80"]))

    plan = " ".join(succeed(meshes, UPGRADE).split())
    assert says(plan, "join.upgrade-stops", "west", "Service/shop/ported")
    assert (plan.count("the upgrade stops"), meshes.writes) == (1, 0)
    assert says(succeed(meshes, UPGRADE.replace("east,west", "east")), "join.not-read", "west")
    shown.append(ClosedProblem.PortClosedToPeers("Service/shop/ported", "", *"abcd"))
    shown.append(ClosedProblem.RuleMissesPeers("Service/shop/ported", "", *"abc"))
    assert "the upgrade stops" not in succeed(meshes, UPGRADE), "it is closed already"
    rules, shown = CLOSING_RULES, []
    assert "the upgrade stops" not in succeed(meshes, UPGRADE)
