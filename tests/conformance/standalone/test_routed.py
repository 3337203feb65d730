"""Without an istiod, `Routed` and `/debug/names` name exactly the clusters that a model of ztunnel calls.

test_real_choice.py confirms the model. `PEERD_TEST_SITUATIONS=2000` draws more Services.
"""

import os
import re

import pytest
from msgspec.structs import replace

from peerd.model.routing import Reason
from peerd.status.service_conditions import ROUTED, service_conditions
from tests.conformance.standalone.random_meshes import SERVICES, RandomMesh, shares
from tests.support.builders.drafts import EAST
from tests.support.oracles.ztunnel_choice import Ztunnel

_FIRST = int(os.environ.get("PEERD_TEST_FIRST_SEED", "0"))
SEEDS = range(_FIRST, _FIRST + int(os.environ.get("PEERD_TEST_SITUATIONS", "200")) // SERVICES)


def named_by_routed(status):
    """Read the sentence that a user reads."""
    (routed,) = (each for each in service_conditions(EAST.name, [status], ()) if each.type == ROUTED)
    found = re.search(r"(?:calls to \S+|they still) go to ([^;]+?)(;|$|, because)", routed.message)
    return set(found[1].replace("this cluster", EAST.name).split(", ")) if found else set()


def faults(mesh):
    ztunnel = Ztunnel(mesh.east.addresses.values())
    on_nodes = [replace(each, node=f"{EAST.name}-{each.locality.zone}") for each in mesh.callers()]
    for key, service in mesh.names():
        callers, ports = (*mesh.callers(), *on_nodes), [port.service_port for port in service.ports]
        by_call = [shares(ztunnel, caller, service, port) for caller in callers for port in ports]
        called = set().union(*by_call)
        status, rows = mesh.east.federation[key], mesh.east.world.served_names.get(key).clusters
        if (named := named_by_routed(status)) != called:
            yield f"{key}: Routed names {named}, but calls go to {called}"
        shown = {
            row.cluster for row in rows if row.healthy and row.share and row.reason is not Reason.FARTHER
        }
        if shown != called:
            yield f"{key}: /debug/names has {shown}, but calls go to {called}"
        told = {row.cluster: row.percent for row in rows if row.percent is not None}
        if len(ports) == 1 and any(abs(real.get(to, 0) - told[to]) > 1 for real in by_call for to in told):
            yield f"{key}: the status has {told}, but calls go to {by_call}"


@pytest.mark.parametrize("seed", SEEDS)
def test_the_status_names_the_clusters_that_ztunnels_call(seed):
    assert list(faults(RandomMesh(seed))) == []


def test_the_judge_notices_a_status_that_ignores_what_ztunnels_prefer(monkeypatch):
    monkeypatch.setattr("peerd.standalone.nearest_clusters.NearestClusters._call_shares", lambda *_: None)
    assert any("Routed names" in fault for fault in faults(RandomMesh(0)))
