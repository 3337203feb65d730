"""The manifests of the demo are valid, and its edit changes the right object."""

import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from peerd.demo import application
from peerd.sources.manifests import parse

PORTS = {"east_hbone": 15008, "west_hbone": 25008, "east_peer": 1, "west_peer": 2}


def objects(folder):
    by_key = {}
    for path in sorted(folder.rglob("*.yaml")):
        manifest = parse(str(path), path.read_bytes(), 0.0)
        assert manifest.diagnostics == ()
        assert manifest.unknown == ()
        by_key |= manifest.objects
    return by_key


@pytest.mark.parametrize(("cluster", "pods"), [("east", 9), ("west", 12)])
def test_manifests_are_written_whole_and_parse(tmp_path, cluster, pods):
    application.write_manifests(cluster, tmp_path, PORTS)
    by_key = objects(tmp_path)
    assert sum(kind == "Pod" for kind, _ in by_key) == pods
    assert not any("$" in path.read_text() for path in tmp_path.rglob("*.yaml"))


@pytest.mark.parametrize("cluster", ["east", "west"])
def test_the_label_changes_one_service_and_comes_back(tmp_path, cluster):
    application.write_manifests(cluster, tmp_path, PORTS)
    shared = objects(tmp_path)
    application.label(tmp_path, is_global=False)
    changed = [(kind, key.name) for (kind, key), new in objects(tmp_path).items() if new != shared[kind, key]]
    assert changed == [("Service", "catalog")]
    application.label(tmp_path, is_global=True)
    assert objects(tmp_path) == shared


def test_the_wheel_carries_the_manifests():
    root = Path(__file__).parents[3]
    patterns = tomllib.loads((root / "pyproject.toml").read_text())["tool"]["setuptools"]["package-data"][
        "peerd"
    ]
    shipped = {path for pattern in patterns for path in (root / "peerd").glob(pattern)}
    manifests = {path for path in (root / "peerd/demo/manifests").rglob("*") if path.is_file()}
    assert manifests
    assert manifests <= shipped


def test_manifests_that_cannot_be_written_give_one_line(tmp_path):
    (tmp_path / "file").touch()
    result = CliRunner().invoke(main, ["demo", "--manifests", str(tmp_path / "file" / "clusters")])
    assert (result.exit_code, "clusters: cannot be written: Not a directory" in result.stderr) == (2, True)
