"""A standalone cluster gets an istiod by the commands of docs/platform/install.md, on a real API server.

No Pod runs. In place of `peerd install`, helm installs the two objects of istiod's chart that peerd had.
"""

import os

from peerd.operate.install.install_file import InstallFile
from peerd.operate.install.releases import releases
from tests.support.builders.kube_objects import SYSTEM, deployment, kube_object
from tests.support.helm import CHARTS
from tests.support.helm.build import built
from tests.support.rigs.documented import commands, run_in_bash

ISTIOD = """
apiVersion: v1
kind: Service
metadata: {name: istiod}
spec: {selector: {istio: pilot}, ports: [{port: 15012}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: istio}
data: {mesh: of istiod}
"""
ZTUNNEL = deployment("ztunnel", {"name": "istio-proxy", "image": "ztunnel"}, kind="DaemonSet")


def test_istiod_takes_over_the_names_and_the_mesh_configuration_never_lapses(api_server, tmp_path):
    (tmp_path / "istiod/templates").mkdir(parents=True)
    (tmp_path / "istiod/Chart.yaml").write_text("apiVersion: v2\nname: istiod\nversion: 0.0.0\n")
    (tmp_path / "istiod/templates/all.yaml").write_text(ISTIOD)
    environment = {
        "PATH": f"{built()}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "KUBECONFIG": str(api_server.kubeconfig()),
    }

    def run(text):
        done = run_in_bash(text, tmp_path, environment)
        assert done.returncode == 0, done.stdout

    def get(kind, name):
        return api_server.admin.get(kube_object(kind, name, SYSTEM))

    api_server.admin.apply(kube_object("Namespace", SYSTEM))
    api_server.admin.create(ZTUNNEL)
    run(f"helm install peerd {CHARTS}/peerd --namespace {SYSTEM} --set clusterId=east")
    before = get("ConfigMap", "istio")
    (text,) = commands("docs/platform/migration.md", "Add an istiod later")
    run(
        text.replace("$(peerd charts)", str(CHARTS))
        .replace("kubectl rollout", "#")
        .replace("peerd install east.yaml", f"helm install istiod ./istiod --namespace {SYSTEM}")
    )

    after = get("ConfigMap", "istio")
    assert (after["metadata"]["uid"], after["data"]) == (before["metadata"]["uid"], {"mesh": "of istiod"})
    assert "helm.sh/resource-policy" not in after["metadata"]["annotations"]
    assert get("Service", "istiod")["spec"]["selector"] == {"istio": "pilot"}
    # With the addresses that `peerd install` sets, the ztunnels are replaced only once.
    planned = {each.name: each.values for each in releases(InstallFile("east", "a", "1.30.3", mode="split"))}
    (container,) = api_server.admin.get(ZTUNNEL)["spec"]["template"]["spec"]["containers"]
    assert {each["name"]: each["value"] for each in container["env"]} == {
        "XDS_ADDRESS": planned["ztunnel"]["xdsAddress"],
        "CA_ADDRESS": planned["ztunnel"]["caAddress"],
    }
