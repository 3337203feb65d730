"""`peerd join` between two teams, and from Git."""

import re
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from tests.support.fakes.running_istio import Meshes, root_pem
from tests.support.wording import says
from tests.unit.operate.joining import (
    ARGO,
    FLUX,
    GENERATE,
    JOIN,
    apart,
    helm_values,
    refusal,
    succeed,
    with_secrets,
)

EAST, WEST = (JOIN.replace("east,west", name) for name in ("east", "west"))


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Meshes(monkeypatch)


def peer(name, old="", new=""):
    """Write a card, and return the option that passes it."""
    result = CliRunner().invoke(main, ["multicluster", "card", "--context", name], catch_exceptions=False)
    Path(f"{name}.card").write_text(result.stdout.replace(old, new))
    return f" --peer {name}.card"


def test_two_teams_end_as_one_team_does_and_link_only_to_a_peer_that_trusts_them(meshes):
    apart(meshes)
    succeed(meshes, JOIN)
    together = meshes.state()
    east, west = apart(meshes)
    succeed(meshes, WEST)
    for line, other, links in (
        (EAST, west, [False, False]),
        (WEST, east, [False, True]),
        (EAST, west, [True, True]),
    ):
        option = peer(other.context)
        other.api.stop()
        succeed(meshes, line + option)
        other.api.start()
        assert [bool(east.get("Gateway", "west")), bool(west.get("Gateway", "east"))] == links
    assert meshes.state() == together
    assert says(succeed(meshes, EAST + peer("west")), "join.nothing-to-do")
    west.address = "203.0.113.2"
    succeed(meshes, EAST + peer("west"))
    assert east.get("Gateway", "west")["spec"]["addresses"][0]["value"] == west.address


def test_a_card_brings_only_its_own_root_and_takes_no_other_clusters_name(meshes):
    east, *_ = apart(meshes, "east", "west", "north")
    succeed(meshes, JOIN.replace("east", "north"))
    assert "--approve-root" in refusal(meshes, f"{EAST}{peer('west')} --yes")
    succeed(meshes, EAST + peer("west"))
    assert east.trusted == root_pem("east", "west")
    for name, old, new, fix in (
        ("north", "cluster: north", "cluster: west", "leave --lost west"),
        ("north", "cluster: north", "cluster: east", "the same name"),
        ("north", "cluster: north", "cluster: a/b", "cannot be the value of a label"),
        ("north", "  root: ", "  root: f", "certificates.root"),
        ("north", "  root: ", "  # ", "certificates.root"),
        ("north", "cluster.local", "other", "meshConfig.trustDomain"),
        ("east", "", "", "the same cluster"),
    ):
        assert fix in refusal(meshes, EAST + peer(name, old, new))
    assert "two files" in refusal(meshes, EAST + peer("west") * 2)


def generated(meshes, line):
    """Return the text of east's file, its objects, and the first words of its steps by hand."""
    succeed(meshes, line)
    assert not meshes.writes
    text = Path("east/peerd.yaml").read_text()
    return text, list(yaml.safe_load_all(text)), re.findall(r"BY HAND: (\w+ \w+)", text)


@pytest.mark.parametrize("line", [FLUX, ARGO], ids=["flux", "argocd"])
def test_files_have_what_join_installs_and_keep_it_when_the_link_appears(meshes, line):
    east, _ = apart(meshes)
    text, first, by_hand = generated(meshes, line)
    assert by_hand == ["Add the", "Add this", "Restart istiod", "Restart the", "Generate this"]
    assert root_pem("west").decode() in text.replace("# ", "")
    assert "AMBIENT_ENABLE_MULTI_NETWORK: 'true'" in text
    succeed(meshes, JOIN)
    config, link = east.get("ProxyConfig", "peerd-join"), east.get("Gateway", "west")
    installed = helm_values(first)
    assert installed["peering"].pop("proxyConfig").items() >= config["spec"].items()
    assert installed["peerd"].pop("uninstall", None) == ({"hook": False} if line == ARGO else None)
    assert installed == east.releases
    east.api.delete("Gateway", "istio-system", "west")
    _, second, by_hand = generated(meshes, line)
    again = helm_values(second)["peering"]
    (item,) = again.pop("remote")["items"]
    assert (again, item["address"], by_hand) == (
        installed["peering"],
        link["spec"]["addresses"][0]["value"],
        [],
    )


def test_no_link_is_generated_before_the_peer_trusts_us(meshes):
    apart(meshes)
    succeed(meshes, WEST)
    succeed(meshes, EAST + peer("west"))
    for line in (FLUX, FLUX.replace(",west", peer("west"))):
        text, _, by_hand = generated(meshes, line)
        assert (by_hand, "istio-remote" in text) == (["Generate this"], False)


def test_no_file_drops_a_link_in_silence(meshes):
    _, west = apart(meshes)
    succeed(meshes, JOIN)
    assert says(succeed(meshes, FLUX.replace(",west", "")), "join.lacks-links", "west")
    del west.releases["peerd"]
    assert says(refusal(meshes, FLUX), "join.no-peerd")


def test_files_replace_no_remote_secret(meshes):
    with_secrets(meshes)
    assert "without --generate" in refusal(meshes, FLUX)


@pytest.mark.parametrize(
    ("line", "fix"),
    [
        (f"{GENERATE} -o flux", "--charts: Flux needs"),
        (f"{JOIN} --generate", "add --dir"),
        (f"{JOIN} -o flux", "only with --generate"),
    ],
)
def test_options_that_belong_together(meshes, line, fix):
    result = meshes.run(line)
    assert (result.exit_code, fix in result.stderr) == (2, True)
