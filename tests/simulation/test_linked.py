"""Clusters with automatic links: `make simulation` runs fifteen seeds with such clusters."""

from peerd.peering.core import linking
from tests.simulation.history import Violation
from tests.simulation.linked import run_mesh
from tests.simulation.seeds import make_ca


def test_members_link_to_each_other_and_to_no_others(tmp_path):
    ca = make_ca(tmp_path)
    for seed in range(1, 4):
        history, failure = run_mesh(seed, tmp_path, ca)
        assert failure is None, "\n".join([*history.lines, repr(failure)])
        assert history.checks["Membership"] > 100


def test_a_lying_member_is_noticed(tmp_path, monkeypatch):
    """The patched peerd accepts one CA for several clusters."""
    monkeypatch.setattr(linking, "_owners", lambda *_: {})
    _, failure = run_mesh(1, tmp_path, make_ca(tmp_path))
    assert isinstance(failure, Violation)
    assert failure.guarantee == "Membership"
