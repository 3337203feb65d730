"""The names that users' programs rely on still work as in the last release."""

import re
import subprocess

import pytest

from peerd.explain import report as explain_report
from peerd.model.traffic import Pair
from peerd.observe.flows import traffic_page
from peerd.observe.traffic import Traffic
from peerd.operate.check import catalogue, report
from peerd.operate.connectivity import report as call_report
from tests.promises.names import RELEASED, REMOVED, ROOT, offered, paths, promised, removed
from tests.support.builders import checked_facts as facts
from tests.support.builders import kube_objects as objects
from tests.support.builders.page_facts import HEALTHY
from tests.support.rigs.explained import Mesh


@pytest.mark.parametrize("kind", offered())
def test_only_the_names_that_were_removed_on_purpose_are_gone(kind):
    gone = set(RELEASED[kind]) - offered()[kind]
    assert gone == removed(kind), f"restore these, or write into removed.yaml: {kind}: {sorted(gone)}"


def test_the_table_of_removed_names_has_only_released_ones():
    for kinds in REMOVED.values():
        for kind, names in kinds.items():
            assert set(names) <= set(RELEASED[kind])


def test_checks_keep_their_json():
    east = facts.cluster("east", "west", ztunnel_pods=(facts.pod("ztunnel-a", ready=False),))
    result = report.run(facts.mesh(east, facts.cluster("west", "east")), catalogue.IDS)
    assert set(promised("check_json")) <= set(paths(report.tree(result)))


def test_the_traffic_page_keeps_its_fields():
    traffic = Traffic("http://prometheus", (Pair("east", "west", "source"),), counted=True)
    assert set(promised("traffic")) <= set(paths(traffic_page(HEALTHY, traffic)))


def explained():
    shared = [
        objects.service("web", {"solo.io/service-scope": "global"}),
        objects.pod("a", "web", "10.1.0.1"),
    ]
    mesh = Mesh(east=[objects.pod("client", "client", "10.0.0.1")], west=shared)
    return [explain_report.tree(mesh.explain(f"web.shop.mesh.internal:{port}")) for port in (80, 81)]


def called():
    return call_report.tree(call_report.Report("test", {("east", "west"): {}}, [("west", "east")]))


@pytest.mark.parametrize(("kind", "output"), [("explain_json", explained), ("test_json", called)])
def test_commands_keep_their_json(kind, output):
    assert set(promised(kind)) <= set(paths(output()))


@pytest.fixture(scope="module")
def strings():
    """Return all text of the source and the charts. Each released name must appear literally in this text."""
    files = subprocess.run(
        ["git", "ls-files", "peerd", "manifests"], cwd=ROOT, check=True, capture_output=True, text=True
    ).stdout.split()
    return "\n".join((ROOT / name).read_text("utf-8") for name in files)


def test_labels_and_annotations_are_still_read_or_written(strings):
    names = promised("labels_and_annotations")
    assert [name for name in names if not re.search(rf"{re.escape(name)}\b", strings)] == []


def test_conditions_reasons_and_events_keep_their_names(strings):
    names = (name.rpartition("/")[2] for name in promised("conditions_and_reasons"))
    assert set(names) - set(re.findall(r"\w+", strings)) == set()


def test_documented_log_events_variables_and_figures_keep_their_names(strings):
    names = promised("log_events") + promised("variables") + promised("other_names")
    assert [name for name in names if f'"{name}"' not in strings] == []
