"""The manual's examples of weights in mirrors are what peerd derives."""

import re

import pytest

from tests.support.rigs.addon import mesh_of, ours
from tests.support.rigs.documented import ROOT
from tests.support.rigs.routing import notes, pods

PAGE = (ROOT / "docs/internals/mirrors.md").read_text("utf-8")
ROWS = re.findall(r"^\|(.+)\|$", PAGE.split("## Weights are Pods")[1].partition("\n## ")[0], re.MULTILINE)[2:]


@pytest.mark.parametrize("row", ROWS)
def test_each_mirror_has_the_documented_number_of_pods(row):
    ready, weights, mirrored, _why = (cell.strip(" `") for cell in row.split("|"))
    counts = dict(zip(("east", "west", "north"), map(int, ready.split(",")), strict=True))
    mesh = mesh_of(
        ours(annotations=notes(weights=weights) if weights else {}),
        *pods("east", counts["east"]),
        objects=lambda peer: [ours(), *pods(peer, counts[peer])],
        global_names=False,
    )
    owners = [cluster for cluster, plural, *_ in mesh.east.mirrored if plural == "pods"]
    assert f"{owners.count('west')}, {owners.count('north')}" == mirrored
