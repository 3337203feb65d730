"""The check `calls` names the names that a fault affects, and says where their calls go."""

import msgspec
import pytest

from peerd.model.diagnostic import Level
from peerd.model.federation import ServedName, ServingCluster
from peerd.model.routing import Effect, Reason
from peerd.operate.check.calls import calls
from peerd.operate.check.catalogue import Check
from tests.support.builders.checked_facts import cluster, mesh, one, problems, replica

WEST = ServingCluster("west", "istio-system/west", 2)


def north(share):
    return ServingCluster("north", "istio-system/north", 2, share=share, reason=Reason.UNREACHABLE)


def name(service, effect, *clusters):
    return msgspec.to_builtins(
        ServedName(service, "shop", f"{service}.shop.mesh.internal", clusters, "", effect)
    )


def lines(*pages):
    replicas = tuple(replica("east", **{"affected names": {"names": names}}) for names in pages)
    east = cluster("east", replicas=replicas)
    return Check("calls", "", calls).run(east, mesh(east))


def test_without_affected_names_nothing_is_reported():
    assert problems(lines([])) == []


@pytest.mark.provokes("CallsAvoidCluster")
def test_moved_calls_are_a_warning_even_if_only_one_replica_moves_them():
    standby = ServingCluster("south", "istio-system/south", 2, reason=Reason.FARTHER)
    _, finding = one(lines([], [name("a", Effect.MOVED, north(0), standby, WEST)]))
    assert (finding.severity, finding.message) == (Level.WARNING, "calls to a.shop.mesh.internal avoid north")
    assert (finding.reason, finding.works) == ("north does not answer probes", "the calls, which go to west")


@pytest.mark.provokes("CallsHaveNoPath")
def test_names_without_another_path_are_an_error():
    _, finding = one(lines([name(f"s{number}", Effect.FAILING, north(100)) for number in range(7)]))
    assert (finding.severity, finding.object) == (Level.ERROR, "Gateway/istio-system/north")
    assert finding.message.endswith("s4.shop.mesh.internal and 2 more have no path that works")
    assert len(finding.details) == 7


def test_dead_pods_behind_a_gateway_have_their_own_fix():
    silent = msgspec.structs.replace(north(0), reason=Reason.WORKLOADS_UNREACHABLE)
    _, finding = one(lines([name("a", Effect.MOVED, silent, WEST)]))
    assert "ztunnels of north" in finding.fix
