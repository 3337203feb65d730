"""The commands read what peerd's debug pages say, also those of other releases."""

import msgspec
import pytest

from peerd.model.diagnostic import Level
from peerd.model.mode import LEAVE_MODE, REMOVED_MODES
from peerd.model.printable import json_lines
from peerd.observe import debug
from peerd.observe.mesh import mesh_page
from peerd.observe.names import names_page
from peerd.operate import pages
from peerd.operate.check import report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.gather import PAGES
from peerd.operate.overview import BASICS, OVERVIEW
from peerd.operate.pages import OtherVersionError
from tests.support.builders.checked_facts import cluster, mesh, overview, replica
from tests.support.builders.page_facts import NAMES, SHARED
from tests.support.wording import raises_saying, says


def leaves(tree, path=()):
    if not tree or not isinstance(tree, dict | list):
        return {path: tree}
    parts = tree.items() if isinstance(tree, dict) else enumerate(tree)
    return {at: leaf for key, part in parts for at, leaf in leaves(part, (*path, key)).items()}


@pytest.mark.parametrize(
    ("page", "served"),
    [
        (OVERVIEW, debug.overview(SHARED)),
        (pages.PEERS, debug.peers(SHARED)),
        (pages.SYNCZ, debug.syncz(SHARED)),
        (pages.MESH, mesh_page(SHARED)),
        (pages.NAMES, names_page(NAMES, {})),
    ],
)
def test_each_field_of_a_record_is_on_its_page(page, served):
    """A misspelt field would silently get its default."""
    sent = msgspec.json.decode(json_lines(served))
    read = msgspec.json.decode(json_lines(page.decode(sent)))
    only_of_roots = ("certificates", "chain", 0, "trustDomain")
    assert leaves(read).keys() - leaves(sent).keys() <= {only_of_roots}


def lines_with(**content):
    east = cluster("east", "west", replicas=(replica("east", "west", **content),))
    sections = report.run(mesh(east, cluster("west", "east")), IDS).sections
    return {
        result.check.id: result.line for part in sections if part.name != "west" for result in part.results
    }


@pytest.mark.parametrize("page", [*PAGES, "affected names"])
def test_a_page_of_another_form_is_unknown_and_ends_no_report(page):
    lines = lines_with(**{page: [{"new": 1}]}).values()
    assert max(line.level for line in lines) is Level.UNKNOWN
    assert says(str(lines), "check.other-form", page)


@pytest.mark.parametrize("version", ["0.1.0", "0.11.0"])
def test_a_release_before_the_oldest_one_is_refused_with_the_step(version):
    with raises_saying(OtherVersionError, "join.too-old", "0.12.0"):
        BASICS.decode(overview("east", version=version))


@pytest.mark.parametrize("mode", REMOVED_MODES)
def test_a_cluster_that_runs_in_a_removed_mode_is_refused_with_the_step(mode):
    """`status` and `check` read this page first, and then report only the refusal."""
    with pytest.raises(OtherVersionError, match=LEAVE_MODE):
        BASICS.decode(overview("east", mode=mode))
