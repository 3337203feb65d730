"""The commands and flags in the README and the docs exist, and do what the pages say.

A real API server accepts the objects that helm renders from our charts. The tests run peerd's commands.
However, commands that would start a server or uninstall peerd are only parsed. Charts of other projects are
not tested.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import click
import pytest
import yaml

from peerd.cli.main import main
from peerd.identity.ca_bundle import CACERTS, bundle_of
from tests.support.helm import helm, template
from tests.support.helm.made import by_name, dry_run
from tests.support.rigs import documented
from tests.support.rigs.documented import ROOT, blocks, command_lines

PAGES = ("README.md", *sorted(str(path.relative_to(ROOT)) for path in (ROOT / "docs").rglob("*.md")))
INSTALL = "docs/platform/install.md"
SYSTEM = "istio-system"
_GATEWAYS = "gateways.gateway.networking.k8s.io"  # Istio has Gateways, too


ALL = [(page, words) for page in PAGES for words in command_lines(page)]


def of(program):
    unique = {shlex.join(words): (page, words) for page, words in ALL if words[0] == program}
    return [pytest.param(words, id=f"{page}: {' '.join(words[1:4])}") for page, words in unique.values()]


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """Return a directory with the project's files, and with the YAML files that the pages show."""
    place = tmp_path_factory.mktemp("home")
    for name in ("manifests", "peerd", "Dockerfile", "image"):
        (place / name).symlink_to(ROOT / name)
    for page in PAGES:
        for language, text in blocks(page):
            named = re.match(r"# ([\w-]+\.yaml)\n", text)
            if language == "yaml" and named:
                (place / named[1]).write_text(text)
    return place


def test_the_docs_cover_the_lifecycle_of_an_installation():
    """The other tests here run only documented commands, so they would miss a step that the docs omit."""
    shown = {(words[1], words[2]) for _, words in ALL if words[0] == "helm"}
    assert shown >= {
        ("install", "peerd"), ("install", "peering"), ("upgrade", "peerd"), ("rollback", "peerd"),
        ("uninstall", "peerd"), ("uninstall", "peering"),
    }  # fmt: skip


@pytest.mark.parametrize("words", of("helm"))
def test_helm_knows_every_flag(words):
    known = helm(words[1], "--help")
    for flag in (word.partition("=")[0] for word in words if word.startswith("--")):
        assert re.search(rf"{flag}\b", known), f"helm {words[1]} has no {flag}"


@pytest.mark.parametrize("words", [each for each in of("helm") if "manifests/charts" in each.id])
def test_documented_helm_installs_are_accepted(words, home, charts_cluster):
    """The test renders the chart with each command's values. The API server validates the result strictly."""
    release, chart, flags = words[2], words[3], words[4:]
    flags = [flag for flag in flags if flag not in {"--reset-then-reuse-values", "--create-namespace"}]
    files = [str(home / word) if word.endswith(".yaml") else word for word in flags]
    text = helm("template", release, str(ROOT / chart), *files, "--kube-version", "1.34.0")
    objects = [tree for tree in yaml.safe_load_all(text) if tree]
    assert objects
    dry_run(charts_cluster, objects)


def test_the_manual_describes_the_gateway_that_it_creates(home):
    (install,) = [words for words in command_lines(INSTALL) if words[:3] == ["helm", "install", "peering"]]
    values = yaml.safe_load((home / install[-1]).read_text())
    objects = by_name(template("peering", values, namespace=SYSTEM))
    described = [words[3] for words in command_lines(INSTALL) if words[2:3] == [_GATEWAYS]]
    assert described
    assert all(("Gateway", name) in objects for name in described)


@pytest.mark.parametrize("words", of("kubectl"))
def test_documented_kustomize_directories_exist(words):
    for flag, value in zip(words, [*words[1:], ""], strict=True):
        if flag == "-k":
            assert (ROOT / value / "kustomization.yaml").exists(), value


def test_the_image_is_tagged_as_the_chart_asks_for_it():
    (image,) = {words[words.index("--tag") + 1] for _, words in ALL if words[0] == "docker"}
    repository, _, tag = image.rpartition(":")
    chart = yaml.safe_load((ROOT / "manifests/charts/peerd/Chart.yaml").read_text())
    assert tag == chart["appVersion"]
    installs = [words for _, words in ALL if words[:3] == ["helm", "install", "peerd"]]
    assert installs
    assert all(f"image.repository={repository}" in words for words in installs)


def test_certificates_are_made_and_put_into_the_secret_as_written(tmp_path):
    """The manual's commands, in order, make the files that kubectl then uses."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    secrets = 0
    (text,) = documented.commands("docs/platform/certificates.md", "Make the certificates")
    text += "".join(documented.commands(INSTALL, "Install with helm alone"))
    for words in map(shlex.split, text.replace("\\\n", " ").splitlines()):
        if words[:2] == ["peerd", "certs"]:
            subprocess.run(words, cwd=tmp_path, env={**os.environ, "PATH": path}, check=True, timeout=60)
        if words[:4] == ["kubectl", "create", "secret", "generic"]:
            secrets += 1
            paths = [tmp_path / word.removeprefix("--from-file=") for word in words if "--from-file" in word]
            files = [file for path in paths for file in (path.iterdir() if path.is_dir() else [path])]
            data = {file.name: file.read_bytes() for file in files}
            assert set(data) == set(CACERTS)
            bundle = bundle_of(data, "Secret", (tmp_path / "certs").stat().st_mtime, self_made=False)
            assert bundle.roots
    assert secrets == 1


_MENTIONED = re.compile(r"`(peerd [a-z][^`]*)`")


@pytest.mark.parametrize("page", PAGES)
def test_every_peerd_command_that_is_mentioned_exists(page):
    """The test also checks commands that appear in prose, and their flags."""
    text = (ROOT / page).read_text("utf-8")
    mentioned = [shlex.split(each.replace("\n", " ").replace("…", "")) for each in _MENTIONED.findall(text)]
    for words in [*mentioned, *(words for words in command_lines(page) if words[0] == "peerd")]:
        command: click.Command = main
        rest = words[1:]
        while isinstance(command, click.Group) and rest and not rest[0].startswith("-"):
            subcommand = command.get_command(click.Context(command), rest[0])
            assert subcommand is not None, f"{page}: {shlex.join(words)}"
            command, rest = subcommand, rest[1:]
        known = {flag for each in command.params for flag in (*each.opts, *each.secondary_opts)} | {"--help"}
        for flag in (word.partition("=")[0] for word in rest if word.startswith("--")):
            assert flag in known, f"{page}: {shlex.join(words)}: no {flag}"
