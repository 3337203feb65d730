"""Advice names only what a cluster's mode offers, and errors name their context once."""

import pytest

from peerd.operate.control_plane import emergency_stop
from peerd.operate.errors import NotDoneError, errors_of, with_context
from tests.support.fakes.running_istio import Meshes, peerd, recorded, self_signed
from tests.unit.operate.joining import refusal


@pytest.mark.parametrize(
    ("modes", "named"),
    [(["addon"], ["addon"]), (["standalone"], ["standalone"]), ([], ["addon", "standalone"])],
)
def test_the_advice_for_a_peerd_that_is_down_fits_its_mode(modes, named):
    advice = emergency_stop(peerd(mode, "east") for mode in modes)
    assert [mode for mode in ("addon", "standalone") if f"in mode {mode}" in advice] == named


@pytest.mark.parametrize(
    ("mode", "line", "advice"),
    [
        ("standalone", "leave --context west", "and then uninstall its mesh"),
        ("standalone", "leave --context east --peers west", "and then leave it out of --peers"),
        ("split", "leave --context west", "name its namespace with --system-namespace\n"),
    ],
)
def test_leave_never_advises_an_installation(monkeypatch, mode, line, advice):
    meshes = Meshes(monkeypatch)
    meshes.add("east", *recorded("default"), self_signed("east"))
    west = meshes.add("west", *recorded("default"), self_signed("west"), peerd(mode, "west"))
    west.api.delete("Deployment", west.namespace, "istiod")
    output = refusal(meshes, line)
    assert advice in output
    assert "peerd install" not in output


@pytest.mark.parametrize(
    ("text", "prefix"),
    [
        ("it broke", "context west: "),
        ("context west-2 has no link", "context west: "),
        ("context west: it broke", ""),
        ('cluster "west" has no link', ""),
    ],
)
def test_an_error_names_its_innermost_context_once(text, prefix):
    with pytest.raises(NotDoneError) as raised, errors_of("east"), errors_of("west"):
        raise NotDoneError(text)
    assert with_context(raised.value) == prefix + text
