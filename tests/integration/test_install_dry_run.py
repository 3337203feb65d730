"""`peerd install --dry-run` with the real helm: its plan has the steps that would change something."""

import json
import os

from tests.support.helm import helm
from tests.support.helm.build import built
from tests.support.rigs.operated import peerd, write_kubeconfig

_CONFIG_MAP = (
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ .Release.Name }}, namespace: istio-system}}"
)


async def test_a_plan_has_new_releases_changed_values_and_deleted_objects(api_server, tmp_path, monkeypatch):
    async def plan(code):
        done = await peerd(
            "install", str(file), "--dry-run", "--exit-code", "-ojson", config=config, code=code
        )
        return [step["title"].rstrip(")").split()[-1] for step in json.loads(done.stdout)["steps"]]

    helm("version")  # skips the test if there is none
    monkeypatch.setenv("PATH", f"{built()}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("base", "cni", "ztunnel"):
        (tmp_path / name / "templates").mkdir(parents=True)
        (tmp_path / name / "Chart.yaml").write_text(f"{{apiVersion: v2, name: {name}, version: 0.0.0}}")
        (tmp_path / name / "templates/map.yaml").write_text(_CONFIG_MAP)
    file, config = tmp_path / "east.yaml", write_kubeconfig(tmp_path / "config", {"east": api_server})
    text = f"cluster: east\nnetwork: a\nversion: 1.31.6\nrepository: {{url: {tmp_path}}}\n"
    file.write_text(text)

    assert await plan(4) == ["istio-system", "istio-base", "peerd", "istio-cni", "ztunnel", "peering"]
    await peerd("install", str(file), "--wait=0", config=config)
    assert await plan(0) == []
    file.write_text(text + "values: {peering: {eastwest: {deployment: {replicas: 5}}}}")
    metadata = {"name": "peerd", "namespace": "istio-system"}
    api_server.admin.delete({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata})
    assert await plan(4) == ["peerd", "peering"]
