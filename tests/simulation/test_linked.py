"""Clusters with automatic links: `make simulation` runs fifteen seeds with such clusters."""

from random import Random

import pytest

from peerd.model.federation import PeerState
from peerd.peering.core import linking
from tests.simulation.history import Violation
from tests.simulation.linked import Mesh, run_mesh
from tests.simulation.seeds import make_ca
from tests.support.rigs.clusters import gone
from tests.support.rigs.virtual import virtual


def test_members_link_to_each_other_and_to_no_others(tmp_path):
    ca = make_ca(tmp_path)
    for seed in range(1, 4):
        history, failure = run_mesh(seed, tmp_path, ca)
        assert failure is None, "\n".join([*history.lines, repr(failure)])
        assert history.checks["Membership"] > 100


def test_a_lying_member_is_noticed(tmp_path, monkeypatch):
    """The patched peerd accepts one CA for several clusters."""
    monkeypatch.setattr(linking, "_owners", lambda *_: {})
    monkeypatch.setattr("tests.simulation.linked.EVENTS", {"lie": Mesh.lie})
    _, failure = run_mesh(1, tmp_path, make_ca(tmp_path))
    assert isinstance(failure, Violation)
    assert failure.guarantee == "Membership"


@pytest.mark.parametrize("change", ["address", "CA"])
@virtual
async def test_a_cluster_that_nobody_can_dial_follows_a_member_by_the_reports_of_others(tmp_path, change):
    mesh, random = Mesh("reports", tmp_path, make_ca(tmp_path)), Random(1)
    try:
        for _ in range(3):
            await mesh.join(random)
        await mesh.settle()
        hidden, changing, _ = mesh.members  # the first cluster has only automatic links
        hidden.apply(gone("Gateway", "istio-system", "eastwest"))
        await hidden.replicas[0].stop()
        await hidden.replicas[0].start()
        await changing.replicas[0].stop()
        mesh.move(changing) if change == "address" else changing.new_issuer()
        mesh._fabric.names.pop(hidden.address)
        await changing.replicas[0].start()
        await mesh.pass_time(200.0)
        (row,) = (row for row in hidden.replicas[0].peerd.federation.table.snapshot() if row.cluster == "c2")
        assert row.status.state is PeerState.LIVE
        assert row.remote.addresses == (changing.address,)
        assert row.remote.issuer == changing.certificate().issuer_key_sha256
    finally:
        for replica in mesh.replicas():
            await replica.crash(silently=True)


def test_a_stranger_that_takes_the_id_of_a_restarting_member_is_noticed(tmp_path, monkeypatch):
    """The patched peerd lets any announcement change a link."""
    monkeypatch.setattr("tests.simulation.linked.EVENTS", {"usurp": Mesh.usurp})
    monkeypatch.setattr(linking._Holders, "admitted", lambda _self, announced: announced)
    _, failure = run_mesh(1, tmp_path, make_ca(tmp_path))
    assert isinstance(failure, Violation)
    assert "links to a false" in str(failure)
