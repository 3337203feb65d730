"""kustomize renders what Helm does, from the guide's files and from those of `join --generate`."""

import os
import subprocess

import pytest
import yaml

from tests.support import helm
from tests.support.fakes.running_istio import SYSTEM, Meshes
from tests.support.helm.build import built
from tests.support.helm.made import by_name
from tests.support.rigs.helm_guide import values, write_files
from tests.unit.operate.joining import GENERATE, JOIN, apart, succeed


@pytest.mark.parametrize("is_generated", [False, True])
def test_kustomize_makes_the_objects_of_both_releases_without_hooks(tmp_path, monkeypatch, is_generated):
    write_files(tmp_path, {"east": "192.0.2.1", "west": "192.0.2.2"})
    if is_generated:
        monkeypatch.chdir(tmp_path)
        meshes = Meshes(monkeypatch)
        apart(meshes)
        succeed(meshes, JOIN)
        succeed(meshes, f"{GENERATE}/clusters -o kustomize --charts charts")
    flags = "--no-hooks", "--include-crds"
    of_helm = [
        tree
        for release in ("peerd", "peering")
        for tree in helm.template(release, values(tmp_path, "west", release), *flags, namespace=SYSTEM)
    ]
    path = f"{built()}{os.pathsep}{os.environ['PATH']}"
    command = ["kubectl", "kustomize", "--enable-helm", tmp_path / "clusters/west"]
    made = by_name(
        list(yaml.safe_load_all(subprocess.check_output(command, env=os.environ | {"PATH": path})))
    )
    assert made == by_name(of_helm)
    links = [tree for tree in made.values() if tree.get("spec", {}).get("gatewayClassName") == "istio-remote"]
    assert [tree["metadata"]["labels"]["topology.istio.io/cluster"] for tree in links] == ["east"]
    assert not made.keys() & {("Service", "istiod"), ("ConfigMap", "istio"), ("Job", "peerd-uninstall")}
