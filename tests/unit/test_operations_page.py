"""The manual matches this version: generated pages, metrics, links."""

import re
import subprocess
import sys
from pathlib import Path

import yaml

from peerd.model.generated import IstiodFlags
from peerd.observe.debug import CaView, PublishingView, Snapshot
from peerd.observe.metrics import Metrics

ROOT = Path(__file__).parents[2]


def test_generated_pages_are_up_to_date():
    """After a change of a setting or a limit, `make docs` writes the pages again."""
    check = subprocess.run(
        [sys.executable, ROOT / "docs/generate.py", "--check"], capture_output=True, text=True, check=False
    )
    assert (check.returncode, check.stdout, check.stderr) == (0, "", "")


def test_operations_page_describes_each_metric():
    page = (ROOT / "docs/reference/metrics.md").read_text("utf-8")
    publishing = PublishingView(True, "me", 0, (("Service", "apply", "ok", 1),), (("written", 1),))
    ca = CaView(1, 0, 0, 3.0, 4.0)
    snapshot = Snapshot(
        "c", "n", "td", "l", "i", 1, 1.0, 2.0, ca=ca, publishing=publishing, istiod=IstiodFlags(True)
    )
    text = Metrics(lambda: snapshot).render().decode()
    metrics = {line.split()[2] for line in text.splitlines() if line.startswith("# TYPE")}
    metrics = {name for name in metrics if not name.startswith("process_")}
    metrics -= {f"{name}_total" for name in metrics}  # istiod's counters also have a name with `_total`
    assert metrics
    assert {name for name in metrics if f"`{name}`" not in page} == set()


def test_links_lead_to_files_and_headings():
    for page in [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]:
        for target, heading in re.findall(r"\]\(([^)#\s]*)#?([^)\s]*)\)", page.read_text("utf-8")):
            if not target.startswith("http"):
                linked = page.parent / target if target else page
                assert linked.exists(), f"{page.name}: {target}"
                assert not heading or heading in anchors(linked), f"{page.name}: {target}#{heading}"


def test_alerts_lead_to_headings():
    (group,) = yaml.safe_load((ROOT / "manifests/charts/peerd/files/alerts.yaml").read_text("utf-8"))[
        "groups"
    ]
    for rule in group["rules"]:
        target, _, heading = rule["annotations"]["runbook_url"].partition("#")
        page = ROOT / target
        assert page == ROOT / "docs/reference/checks.md" or page.exists(), target
        assert not page.exists() or heading in anchors(page), f"{rule['alert']}: {target}#{heading}"


def anchors(page):
    headings = re.findall(r"^#+ (.+)$", page.read_text("utf-8"), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}
