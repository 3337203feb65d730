"""The manual matches this version: generated pages, metrics, links."""

import re
import subprocess
import sys

import yaml

from peerd.model.generated import IstiodFlags
from peerd.model.steps import run_to_end
from peerd.observe.debug import CaView, PublishingView, Snapshot
from peerd.observe.metrics import render_metrics
from tests.support.rigs.documented import ROOT, anchors

COMPATIBILITY = ROOT / "docs/start/compatibility.md"
FEATURES = ROOT / "docs/reference/features.md"


def test_generated_pages_are_up_to_date():
    """After a change of a setting or a limit, `make docs` writes the pages again."""
    check = subprocess.run(
        [sys.executable, ROOT / "docs/generate.py", "--check"], capture_output=True, text=True, check=False
    )
    assert (check.returncode, check.stdout, check.stderr) == (0, "", "")


def test_the_reference_describes_each_metric():
    page = (ROOT / "docs/reference/metrics.md").read_text("utf-8")
    publishing = PublishingView(True, "me", 0, (("Service", "apply", "ok", 1),), (("written", 1),))
    ca = CaView(1, 0, 0, 3.0, 4.0)
    snapshot = Snapshot(
        "c", "n", "td", "l", "i", 1, 1.0, 2.0, ca=ca, publishing=publishing, istiod=IstiodFlags(True)
    )
    text = run_to_end(render_metrics(snapshot)).decode()
    metrics = {line.split()[2] for line in text.splitlines() if line.startswith("# TYPE")}
    metrics = {name for name in metrics if not name.startswith("process_")}
    metrics -= {f"{name}_total" for name in metrics}  # istiod's counters also have a name with `_total`
    assert metrics
    assert {name for name in metrics if not re.search(f"`{name}[`{{]", page)} == set()


def test_the_index_lists_every_page():
    """The site's navigation comes from the index. Moved pages only keep addresses that a release prints."""
    index = (ROOT / "docs/README.md").read_text("utf-8")
    present = (page for page in ROOT.glob("docs/*/*.md") if not page.read_text("utf-8").startswith("# Moved"))
    pages = (page.relative_to(ROOT / "docs") for page in present)
    assert [page for page in pages if f"]({page})" not in index] == []


def test_source_and_charts_name_present_pages_and_headings():
    for file in (*ROOT.glob("peerd/**/*.py"), *ROOT.glob("manifests/charts/**/*.*")):
        for page, anchor in re.findall(r"\bdocs/([\w/-]+\.md)#?([\w-]*)", file.read_text("utf-8")):
            assert anchor in {"", *anchors(ROOT / "docs" / page)}, f"{file}: {page}#{anchor}"


def cells_and_tests(path):
    """Return the answers in all tables of a page, and the file and function behind each of its links."""
    page = path.read_text("utf-8")
    links = re.findall(r'^\[(\d+)\]: (\S+) "(test_\w+)"$', page, re.MULTILINE)
    tables = re.findall(r"(?m)^\| (?:feature|combination) \|.*\n.*\n((?:\|.*\n)+)", page)
    rows = "".join(tables).splitlines()
    cells = [cell.strip() for row in rows for cell in row.split("|")[2:-1]]
    return cells, {number: (file, name) for number, file, name in links}


def test_each_cell_of_the_table_of_features_names_a_test_or_says_that_it_has_none():
    cells, tests = cells_and_tests(FEATURES)
    for file, name in tests.values():
        assert f"def {name}(" in (FEATURES.parent / file).read_text("utf-8"), f"{file} lacks {name}"
    assert cells
    for cell in cells:
        assert cell == "–" or cell.endswith(("(untested)", *(f"][{number}]" for number in tests)))


def test_a_stable_feature_has_a_test_in_real_clusters():
    cells, tests = cells_and_tests(FEATURES)
    stable = [cell for cell in cells if "stable" in cell]
    assert stable
    for cell in stable:
        file, _ = tests[cell.removeprefix("[stable][").removesuffix("]")]
        assert file.startswith("../../tests/real/"), file


def test_the_scheduled_workflow_has_each_supported_istio():
    workflow = yaml.safe_load((ROOT / ".github/workflows/real.yaml").read_text("utf-8"))
    releases = workflow["jobs"]["test-real"]["strategy"]["matrix"]["istio"]
    versions = ", ".join(release.rpartition(".")[0] for release in releases)
    assert f"| Istio | {versions} |" in COMPATIBILITY.read_text("utf-8")
