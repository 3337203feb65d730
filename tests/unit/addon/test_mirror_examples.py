"""The manual's examples of weights in mirrors are what peerd derives."""

import re

import pytest

from tests.support.rigs.addon import mesh_of, mirrors, ours
from tests.support.rigs.documented import ROOT
from tests.support.rigs.routing import notes, pods

PAGE = (ROOT / "docs/internals/mirrors.md").read_text("utf-8")
ROWS = re.findall(
    r"^\|(.+)\|$", PAGE.split("## Weights are addresses")[1].partition("\n## ")[0], re.MULTILINE
)[2:]


@pytest.mark.parametrize("row", ROWS)
def test_each_mirror_has_the_documented_weight(row):
    ready, weights, mirrored, _why = (cell.strip(" `") for cell in row.split("|"))
    counts = dict(zip(("east", "west", "north"), map(int, ready.split(",")), strict=True))
    mesh = mesh_of(
        ours(annotations=notes(weights=weights) if weights else {}),
        *pods("east", counts["east"]),
        objects=lambda peer: [ours(), *pods(peer, counts[peer])],
        global_names=False,
    )
    counted = {mirror.name: len(set(mirror.workloads())) for mirror in mirrors(mesh.east)}
    assert f"{counted['west']}, {counted['north']}" == mirrored
