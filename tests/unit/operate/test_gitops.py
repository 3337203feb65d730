"""`peerd install --generate -o flux|argocd`."""

import tempfile

import pytest
import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from tests.support import helm

OURS = {"image": "example.com/peerd", "charts": "oci://example.com/charts", "certificates": "certs/east"}
EAST = {
    "cluster": "east",
    "network": "east-net",
    "version": "1.31.6",
    "repository": {"url": "https://example.com/istio"},
    "peerd": OURS,
}
ORDER = ["istio-base", "istiod", "peerd", "istio-cni", "ztunnel", "peering"]


def run(*flags, **fields):
    with tempfile.NamedTemporaryFile("w") as file:
        yaml.safe_dump(EAST | fields, file)
        return CliRunner().invoke(main, ["install", file.name, *flags])


def generated(tool, **fields):
    result = run("--generate", "-o", tool, **fields)
    assert result.exit_code == 0, result.output
    return {tree["metadata"]["name"]: tree for tree in yaml.safe_load_all(result.stdout)}


def test_each_release_of_flux_waits_for_the_one_before():
    trees = generated("flux", mode="addon", platform="openshift")
    assert {tree["kind"] for tree in trees.values()} == {"HelmRepository", "HelmRelease"}
    specs = [trees[name]["spec"] for name in ORDER]
    assert [spec.get("dependsOn") for spec in specs] == [None, *([{"name": name}] for name in ORDER[:-1])]
    sources = [trees[spec["chart"]["spec"]["sourceRef"]["name"]]["spec"] for spec in specs]
    assert [each["type"] for each in sources] == ["default", "default", "oci", "default", "default", "oci"]
    assert specs[4]["targetNamespace"] == specs[4]["storageNamespace"] == "kube-system"
    assert specs[1]["driftDetection"]["ignore"][0]["paths"] == ["/webhooks/0/failurePolicy"]


def test_the_first_lines_create_every_namespace():
    printed = run("--generate", "-o", "flux", ztunnelNamespace="nodes").stdout
    assert "#   kubectl create namespace istio-system\n#   kubectl create namespace nodes\n" in printed


def test_argo_cd_gives_up_a_failing_sync_so_that_a_correction_can_start():
    for tree in generated("argocd").values():
        assert 0 < tree["spec"]["syncPolicy"]["retry"]["limit"] <= 10


def test_the_applications_of_argo_cd_come_in_waves():
    trees = generated("argocd", mode="addon")
    waves = {
        name: tree["metadata"]["annotations"]["argocd.argoproj.io/sync-wave"] for name, tree in trees.items()
    }
    assert waves == dict(zip(ORDER, "012345", strict=True))
    assert trees["peerd"]["spec"]["source"]["repoURL"] == "example.com/charts"


@pytest.mark.parametrize(("certificates", "may_create"), [("certs/east", False), (None, True)])
def test_the_right_to_create_a_ca_does_not_depend_on_a_lookup(certificates, may_create):
    """`helm template` finds no Secret, so the chart alone would always grant the right."""
    fields = {"peerd": OURS | {"certificates": certificates}}
    values = generated("argocd", **fields)["peerd"]["spec"]["source"]["helm"]["valuesObject"]
    assert values == generated("flux", **fields)["peerd"]["spec"]["values"] | {"uninstall": {"hook": False}}
    assert values["rights"]["createCaSecret"] != "auto"
    trees = helm.template("peerd", values, "--include-crds", namespace="istio-system")
    rules = [rule for tree in trees if tree["kind"] == "Role" for rule in tree["rules"]]
    assert any("secrets" in each["resources"] and "create" in each["verbs"] for each in rules) == may_create
    (crd,) = [tree for tree in trees if tree["kind"] == "CustomResourceDefinition"]
    assert crd["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"  # or Argo CD deletes Segments


@pytest.mark.parametrize(
    ("flags", "fields", "message"),
    [
        (["--generate"], {"peerd": {"image": "example.com/peerd"}}, "peerd.charts: Flux cannot read charts"),
        (["--generate"], {"repository": {"url": "./charts"}}, "repository.url: Flux cannot read charts"),
        (["--generate"], {"repository": {"insecureSkipVerify": True}}, "insecureSkipVerify: cannot be"),
        ([], {}, "--output: can be used only with --generate"),
    ],
)
def test_what_the_tool_cannot_do_is_refused(flags, fields, message):
    result = run(*flags, "-o", "flux", **fields)
    assert (result.exit_code, result.stdout) == (2, "")
    assert message in result.stderr
