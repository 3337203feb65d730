"""The names that users rely on still work as in release 0.1.0. `released.json` lists them."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import click
import pytest
import yaml

from peerd.cli.main import main

ROOT = Path(__file__).parents[2]
RELEASED = json.loads((Path(__file__).parent / "released.json").read_text())


def command(path):
    current: Any = main
    for word in path.split()[1:]:
        current = current.get_command(click.Context(current), word)
        assert current is not None, f"the command {path} no longer exists"
    return current


@pytest.mark.parametrize("path", RELEASED["commands"])
def test_commands_keep_their_options(path):
    options = [each for each in command(path).params if isinstance(each, click.Option)]
    parameters = {name: option for option in options for name in (*option.opts, *option.secondary_opts)}
    for name, released in RELEASED["commands"][path].items():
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


@pytest.mark.parametrize("chart", RELEASED["chart_values"])
def test_charts_keep_their_values(chart):
    values = yaml.safe_load((ROOT / "manifests" / "charts" / chart / "values.yaml").read_text())
    for path in RELEASED["chart_values"][chart]:
        part = values
        for key in path.split("."):
            assert key in part, f"{chart}: {path}"
            part = part[key]


def test_make_targets_stay():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert set(RELEASED["make_targets"]) <= targets


@pytest.fixture(scope="module")
def strings():
    """Return all text of the source and the charts. Each released name must appear literally in this text."""
    files = subprocess.run(
        ["git", "ls-files", "peerd", "manifests"], cwd=ROOT, check=True, capture_output=True, text=True
    ).stdout.split()
    return "\n".join((ROOT / name).read_text("utf-8") for name in files)


@pytest.mark.parametrize("name", RELEASED["labels_and_annotations"])
def test_labels_and_annotations_are_still_read_or_written(name, strings):
    assert re.search(rf"{re.escape(name)}\b", strings)


@pytest.mark.parametrize("name", RELEASED["conditions_and_reasons"])
def test_conditions_reasons_and_events_keep_their_names(name, strings):
    assert re.search(rf"\b{re.escape(name.rpartition('/')[2])}\b", strings)


@pytest.mark.parametrize("name", RELEASED["log_events"])
def test_documented_log_events_keep_their_names(name, strings):
    assert f'"{name}"' in strings
