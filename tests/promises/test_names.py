"""The names that users rely on still work as in every release. Each `released.json` lists them."""

import functools
import json
import re
import subprocess
from pathlib import Path
from typing import Any

import click
import pytest
import yaml

from peerd.api.peering.v1 import peering_pb2
from peerd.cli.main import main
from peerd.explain import report as explain_report
from peerd.model.config import SETTINGS
from peerd.model.problems.catalogue import PROBLEMS
from peerd.model.traffic import Pair
from peerd.observe.flows import traffic_page
from peerd.observe.traffic import Traffic
from peerd.operate.check import catalogue, report
from peerd.operate.connectivity import report as call_report
from tests.promises.samples import RELEASES, paths, promised
from tests.support.builders import checked_facts as facts
from tests.support.builders import kube_objects as objects
from tests.support.builders.page_facts import HEALTHY
from tests.support.rigs.explained import Mesh

ROOT = Path(__file__).parents[2]
CHARTS = ROOT / "manifests" / "charts"
SOLVED = {
    "BridgeNeedsWaypoint",
    "SelectorNeeded",
    "SelectorsOverlap",
    "SteeringOverlaps",
    "WaypointInOtherNamespace",
}
"""The codes of released problems that can no longer occur. No other problem may take one of them."""


def entries(kind):
    """Return the name and the value of each entry of one kind, for every release."""
    return [entry for release in RELEASES.values() for entry in release.get(kind, {}).items()]


def command(path):
    current: Any = main
    for word in path.split()[1:]:
        current = current.get_command(click.Context(current), word)
        assert current is not None, f"the command {path} no longer exists"
    return current


@pytest.mark.parametrize(("path", "expected"), entries("commands"), ids=lambda value: str(value)[:30])
def test_commands_keep_their_options(path, expected):
    options = [each for each in command(path).params if isinstance(each, click.Option)]
    parameters = {name: option for option in options for name in (*option.opts, *option.secondary_opts)}
    for name, released in expected.items():
        if name.startswith("<"):
            assert any(isinstance(each, click.Argument) for each in command(path).params)
            continue
        assert name in parameters, f"{path} {name}"
        option = parameters[name]
        assert option.is_flag == released["flag"]
        variables = option.envvar if isinstance(option.envvar, list) else [option.envvar or ""]
        assert released["environment"] in variables
        if isinstance(option.type, click.Choice):
            assert set(released["choices"]) <= set(option.type.choices)


def test_settings_keep_their_keys_variables_and_choices():
    settings = {setting.name: setting for setting in SETTINGS}
    for name, released in entries("settings"):
        assert settings[name].variable == released["variable"]
        assert set(released["choices"]) <= set(settings[name].choices), name


def test_charts_keep_their_values():
    for chart, released in entries("chart_values"):
        values = yaml.safe_load((CHARTS / chart / "values.yaml").read_text())
        assert set(released) <= set(paths(values)), chart


def test_charts_accept_the_values_that_have_no_default():
    for chart, released in entries("chart_schemas"):
        schema = json.loads((CHARTS / chart / "values.schema.json").read_text())
        assert set(released) <= set(properties(schema, schema)), chart


def properties(schema, root, before=""):
    if "$ref" in schema:
        schema = functools.reduce(dict.get, schema["$ref"].split("/")[1:], root) | schema
    if "items" in schema:
        yield from properties(schema["items"], root, before)
    for name, inner in schema.get("properties", {}).items():
        yield before + name
        if isinstance(inner, dict):
            yield from properties(inner, root, f"{before}{name}.")


def test_alerts_keep_their_names():
    alerts = re.findall(r"alert: (\w+)", (CHARTS / "peerd" / "files" / "alerts.yaml").read_text())
    assert set(promised("alerts")) <= set(alerts)


def test_problems_keep_their_codes():
    assert set(promised("problems")) - PROBLEMS.keys() == SOLVED


def test_checks_keep_their_ids_and_their_json():
    assert set(promised("checks")) <= set(catalogue.IDS)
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


def test_fields_of_the_peering_protocol_keep_their_numbers_and_types():
    for name, released in entries("peering_fields"):
        message, _, field_name = name.partition(".")
        field = getattr(peering_pb2, message).DESCRIPTOR.fields_by_name[field_name]
        assert [field.number, field.type, field.is_repeated] == released, name


def test_make_targets_stay():
    targets = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert set(promised("make_targets")) <= targets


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
