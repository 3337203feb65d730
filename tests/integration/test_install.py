"""Renders the charts with the values that `peerd install` gives to Helm.

Istio's own charts are rendered too if there is a checkout: `make test-istiod ISTIO=/path/to/checkout`.
"""

import os
from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

from peerd.gateway import parameters
from peerd.gateway.manifests import Installation, workloads
from peerd.identity.own_certificate import server_names
from peerd.model.documents import write_yaml
from peerd.model.kube.gateway import Gateway
from peerd.operate.install.install_file import read_install_file
from peerd.operate.install.releases import releases
from tests.support.helm import CHARTS, helm
from tests.support.helm.made import by_name
from tests.support.rigs.installed import ambient

ISTIO = os.environ.get("PEERD_TEST_ISTIO", "")
FOLDERS = {
    "base": "base",
    "cni": "istio-cni",
    "ztunnel": "ztunnel",
    "istiod": "istio-control/istio-discovery",
}
DESCRIPTION: dict[str, Any] = {"cluster": "east", "network": "east-net", "version": "1.30.2"}
SETUPS = [
    ("standalone", {"revision": "canary", "installNamespace": "mesh"}),
    ("addon", {"platform": "openshift", "revision": "canary"}),
    ("addon", {}),
]


def planned(mode, fields):
    description, _ = read_install_file(write_yaml([DESCRIPTION | fields]).encode(), mode)
    return {each.name: each for each in releases(description)}


def rendered(release, chart):
    flags = ["--namespace", release.namespace, "--kube-version", "1.34.0", "--values", "-"]
    text = helm("template", release.name, str(chart), *flags, stdin=write_yaml([release.values]))
    return by_name([tree for tree in yaml.load_all(text, Loader=yaml.CSafeLoader) if tree])


def ours(release):
    return rendered(release, CHARTS / release.chart)


def container(workload):
    return workload["spec"]["template"]["spec"]["containers"][0]


@pytest.mark.parametrize(("mode", "fields"), SETUPS)
def test_ztunnels_find_peerd(mode, fields):
    """In mode addon, ztunnels dial istiod instead."""
    plan = planned(mode, fields)
    peerd = ours(plan["peerd"])
    address = plan["ztunnel"].values["xdsAddress"]
    service, namespace, rest = address.split(".", 2)
    assert rest == "svc:15012"
    assert namespace == plan["peerd"].namespace
    assert (("Service", service) in peerd) == (mode != "addon")
    assert f"{service}.{namespace}.svc" in server_names(namespace, fields.get("revision", ""))
    if plan["ztunnel"].namespace != namespace:
        (deployment,) = (each for (kind, _), each in peerd.items() if kind == "Deployment")
        assert "--trusted-ztunnel-accounts=kube-system/ztunnel" in container(deployment)["args"]
    assert ("Gateway", "istio-eastwest") in ours(plan["peering"])


@pytest.mark.skipif(not ISTIO, reason="a part of `make test-istiod`")
@pytest.mark.parametrize(("mode", "fields"), SETUPS)
def test_istios_charts_render_consistent_names_addresses_and_versions(mode, fields):
    plan = planned(mode, fields)
    trees: dict[tuple[str, str], Any] = {}
    for release in plan.values():
        if release.chart in FOLDERS:
            trees |= rendered(release, Path(ISTIO) / "manifests/charts" / FOLDERS[release.chart])
    ztunnel = container(trees["DaemonSet", "ztunnel"])
    assert tuple(ztunnel["args"]) == ambient.ARGUMENTS
    variables = {each["name"]: each["value"] for each in ztunnel["env"] if "value" in each}
    address = plan["ztunnel"].values["xdsAddress"]
    assert variables == ambient.environment("east", "east-net", address), "tests must match the chart"
    settings = trees["ConfigMap", "istio-cni-config"]["data"]
    assert (settings["AMBIENT_ENABLED"], settings["AMBIENT_DNS_CAPTURE"]) == ("true", "true")
    running = [each for (kind, _), each in trees.items() if kind in {"DaemonSet", "Deployment"}]
    assert all(":1.30.2" in container(each)["image"] for each in running)
    validated = ("ValidatingWebhookConfiguration", "istiod-default-validator") in trees
    assert validated == (mode != "standalone")
    if mode != "standalone":
        service = "-".join(filter(None, ("istiod", fields.get("revision"))))
        assert ("Service", service) in trees
        istiod = {each["name"]: each.get("value") for each in container(trees["Deployment", service])["env"]}
        assert istiod["CLUSTER_ID"] == "east"
        assert istiod["CA_TRUSTED_NODE_ACCOUNTS"] == f"{plan['ztunnel'].namespace}/ztunnel"
        assert istiod["AMBIENT_ENABLE_MULTI_NETWORK"] == "true"


def test_on_openshift_no_pod_has_a_fixed_user():
    """OpenShift refuses user ids outside of the namespace's range."""
    plan = planned("standalone", {"platform": "openshift", "image": {"secrets": ["pull"]}})
    peerd, peering = ours(plan["peerd"]), ours(plan["peering"])
    gateway = msgspec.convert(peering["Gateway", "istio-eastwest"], Gateway)
    given = parameters.read(peering["ConfigMap", "istio-eastwest-parameters"]["data"])
    installation = Installation("peerd", "envoy", "istiod", "istiod", "east", "cluster.local", "istio-system")
    made = [each for ref, each in workloads(gateway, given, installation).items() if "Deployment" in str(ref)]
    assert made[0]["spec"]["template"]["spec"]["imagePullSecrets"] == [{"name": "pull"}]
    for workload in (peerd["Deployment", "peerd"], peerd["Job", "peerd-uninstall"], *made):
        security = workload["spec"]["template"]["spec"]["securityContext"]
        assert {key for key, value in security.items() if value} == {"runAsNonRoot", "seccompProfile"}
