"""The check `calls` names the names that a fault affects, and says where their calls go."""

import msgspec
import pytest

from peerd.model.diagnostic import Level
from peerd.model.federation import FederatedName, ServedName
from peerd.model.routing import CallShare, ClusterShare, Reason, effect_of
from peerd.operate.check.calls import calls
from peerd.operate.check.catalogue import Check
from peerd.status.call_status import status_of
from tests.support.builders.checked_facts import cluster, mesh, one, problems, replica
from tests.support.reported import Reported
from tests.support.wording import says

STANDBY = ClusterShare("south", "istio-system/south", CallShare(Reason.FARTHER))


def north(share, reason=Reason.UNREACHABLE):
    return ClusterShare("north", "istio-system/north", CallShare(reason, share, last=bool(share)))


def name(service, called, *routes):
    host = f"{service}.shop.mesh.internal"
    facts = FederatedName(f"shop/{service}", host, False, (), 2, called=called, unusual=routes)
    status = status_of("east", msgspec.structs.replace(facts, effect=effect_of(routes)))
    return msgspec.to_builtins(ServedName(service, "shop", host, (), "", status.effect, trouble=status))


def lines(*pages):
    replicas = tuple(replica("east", **{"affected names": {"names": names}}) for names in pages)
    east = cluster("east", replicas=replicas)
    return Check("calls", "", calls).run(east, mesh(east))


def test_without_affected_names_nothing_is_reported():
    assert problems(lines([])) == []


@pytest.mark.provokes("CallsAvoidCluster")
def test_moved_calls_are_a_warning_even_if_only_one_replica_moves_them():
    _, finding = one(lines([], [name("a", ("west",), north(0), STANDBY)]))
    assert finding == Reported("CallsAvoidCluster", "a.shop.mesh.internal", "north")
    assert finding.severity is Level.WARNING
    assert finding.reason == f"north {Reason.UNREACHABLE.text}"
    assert says(finding.works, "check.calls-moved", "west")


@pytest.mark.provokes("CallsHaveNoPath")
def test_names_without_another_path_are_an_error():
    _, finding = one(lines([name(f"s{number}", ("north",), north(100)) for number in range(7)]))
    assert (finding.severity, finding.object) == (Level.ERROR, "Gateway/istio-system/north")
    assert finding == Reported("CallsHaveNoPath", "s4.shop.mesh.internal and 2 more")
    assert len(finding.details) == 7


def test_dead_pods_behind_a_gateway_have_their_own_fix():
    silent = north(0, Reason.WORKLOADS_UNREACHABLE)
    _, finding = one(lines([name("a", ("west",), silent)]))
    assert "ztunnels of north" in finding.fix


def test_a_state_that_only_a_newer_peerd_has_is_an_error():
    row = name("a", ("west",), north(0))
    row["trouble"]["state"] = "on-fire"
    assert one(lines([row]))[1].code == "CallsHaveNoPath"
