"""Uses promtool to run Prometheus' own query engine on the metrics of real programs."""

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

import yaml

from tests.support.helm import CHARTS, promtool

ALERTS = CHARTS / "peerd" / "files" / "alerts.yaml"
BOARD = CHARTS / "peerd" / "files" / "dashboard.json"
SCRAPED_EVERY = 15  # seconds
_LINE = re.compile(r"(?P<name>[^{ ]+)(?:\{(?P<labels>.*)\})? (?P<value>[^ ]+)")


class Recording:
    """Several scrapes, as if they were 15 s apart. After the last scrape, all values stay the same."""

    def __init__(self) -> None:
        self._samples: dict[str, dict[int, str]] = {}
        self._count = 0

    def add(self, pages: Mapping[str, str]) -> None:
        """Add one scrape. *pages* maps each instance to the text of its `/metrics`."""
        for instance, page in pages.items():
            for line in page.splitlines():
                if line and not line.startswith("#"):
                    match = _LINE.fullmatch(line)
                    assert match is not None, line
                    labels = ",".join(filter(None, (match["labels"], f'instance="{instance}"')))
                    self._samples.setdefault(f"{match['name']}{{{labels}}}", {})[self._count] = match["value"]
        self._count += 1

    @property
    def end(self) -> str:
        return f"{(self._count - 1) * SCRAPED_EVERY}s"

    def series(self) -> list[dict[str, str]]:
        """Return `input_series` for promtool. The last values repeat for two hours."""
        last = self._count - 1
        inputs = []
        for name, samples in self._samples.items():
            values = [samples.get(number, "_") for number in range(self._count)]
            if last in samples:
                values.append(f"{samples[last]}x{2 * 3600 // SCRAPED_EVERY}")
            inputs.append({"series": name, "values": " ".join(values)})
        return inputs


def board(*, ztunnel: bool = False, gateway: bool = False) -> list[str]:
    """Return the dashboard's expressions about peerd, as Grafana sends them.

    If *ztunnel* or *gateway* is true, return those about that program instead.
    """
    panels = json.loads(BOARD.read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", ())]
    for name, value in (("$__rate_interval", "1m"), ("$cluster", ".*"), ("$peer", ".*")):
        queries = [each.replace(name, value) for each in queries]
    return [
        each for each in queries if ("istio_tcp" in each, "peerd_gateway!=" in each) == (ztunnel, gateway)
    ]


def check_traffic(
    recording: Recording,
    pairs: Iterable[tuple[str, str]],
    directory: Path,
    *,
    failed: Iterable[tuple[str, str, str]] | None = None,
) -> None:
    """Check that the dashboard shows traffic for exactly these *pairs* of clusters: (source, destination).

    *failed* lists all pairs with failed connections, each with ztunnel's reason. If *failed* is None,
    failures are not checked.
    """
    expected = {f'source_cluster="{start}",destination_cluster="{end}"': 1 for start, end in pairs}
    *traffic, failures = board(ztunnel=True)
    assert len(traffic) == 3
    by = "source_cluster, destination_cluster"
    values = {f"count by ({by}) ({each})": expected for each in traffic}
    if failed is not None:
        values[f"count by ({by}, response_flags) ({failures} > 0)"] = {
            f'source_cluster="{start}",destination_cluster="{end}",response_flags="{reason}"': 1
            for start, end, reason in failed
        }
    check_values(recording, values, directory)


def check_data(recording: Recording, expressions: Iterable[str], directory: Path) -> None:
    """Raise PromtoolError unless every expression returns a number at the last scrape."""
    # `x == x` filters out NaN.
    number = {f"clamp_max(count(({each}) == ({each})), 1)": {"": 1} for each in expressions}
    check_values(recording, number, directory)


def check_alerts(recording: Recording, expected: Mapping[str, float], directory: Path) -> None:
    """Check which alerts fire two hours after the last scrape. *expected* is {alert: instance count}."""
    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    counts = {f'alertname="{name}"': count for name, count in expected.items()}
    check_values(recording, {firing: counts}, directory, at="2h")


def check_values(
    recording: Recording, expected: Mapping[str, Mapping[str, float]], directory: Path, *, at: str = ""
) -> None:
    """*expected* is {expression: {labels: value}}. *at* defaults to the last scrape."""
    tests = [
        {
            "expr": expression,
            "eval_time": at or recording.end,
            "exp_samples": [{"labels": f"{{{labels}}}", "value": value} for labels, value in values.items()],
        }
        for expression, values in expected.items()
    ]
    group = {
        "interval": f"{SCRAPED_EVERY}s",
        "input_series": recording.series(),
        "promql_expr_test": tests,
    }
    content = {
        "rule_files": [str(ALERTS)],
        "evaluation_interval": f"{SCRAPED_EVERY}s",  # promtool loads samples only at these times
        "tests": [group],
    }
    path = directory / "rules.yaml"
    path.write_text(yaml.safe_dump(content))
    promtool("test", "rules", str(path))
