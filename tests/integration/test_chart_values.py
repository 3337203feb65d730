"""The chart refuses the values with which peerd would not start, and passes on those that a platform adds."""

import json
import re

import msgspec
import pytest

from peerd.cli.config import resolve
from peerd.gateway.manifests import workloads
from peerd.model.config import SETTINGS
from peerd.model.forms import ConfigError
from peerd.model.kube.gateway import Gateway
from tests.support.builders.kube_objects import SYSTEM
from tests.support.helm import CHARTS, HelmError, template
from tests.support.helm.made import by_name
from tests.support.rigs.gateway_objects import INSTALLATION

NAMES = json.loads((CHARTS / "peerd/values.schema.json").read_text())["properties"]["settings"]["properties"]
VALUES = (
    *("warn", "INFO", "", "two words", "a: b #c", 0, 15, 301, "15s", "10m", "7d", "1h30m", "a.example,b"),
    *(
        ":15012",
        "istiod:0",
        "[::1]:15010",
        "host:70000",
        "http://prometheus:9090",
        "shop/web",
        [],
        ["shop/web"],
    ),
    *("shop=10.9.0.0/24", "10.9.0.0/33", "fd00::/8 shop=any", "any"),
)


def is_served(name, value):
    if isinstance(value, list) and name not in {each.name for each in SETTINGS if each.kind == "list"}:
        return False  # as in --config
    text = ",".join(value) if isinstance(value, list) else str(value)
    try:
        resolve({"source": "kube", "state_dir": "x", "mode": "addon", name.replace("-", "_"): text}, {}, None)
    except ConfigError:
        return False
    return True


def refused(settings):
    try:
        template("peerd", {"mode": "addon", "settings": settings}, namespace=SYSTEM)
    except HelmError as error:
        return set(re.findall(r"(?:at '/settings/|settings\.)([a-z-]+)", str(error)))
    return set()


@pytest.mark.parametrize("value", VALUES, ids=str)
def test_the_chart_and_peerd_refuse_a_value_for_the_same_settings(value):
    names = NAMES.keys() - {"insecure-plaintext-addr"}  # the next test has it
    assert refused(dict.fromkeys(names, value)) == {name for name in names if not is_served(name, value)}


def test_the_chart_takes_the_example_of_each_setting():
    examples = {each.name: each.example for each in SETTINGS if each.example and each.name in NAMES}
    assert refused(examples | {"peering": False, "count-traffic": True}) == set()


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({"settings": {"log-level": True}}, "log-level"),
        ({"settings": {"global-names": False}}, "global-names"),
        ({"settings": {"insecure-plaintext-addr": ":15010"}}, "insecure-plaintext-addr"),
        ({"settings": {"endpoint-ranges": ["10.0.0.0/8", "shop=10.9.0.1/24"]}}, "10.9.0.1/24"),
        ({"settings": {"ca-dir": "/ca"}, "caAddress": "csr:443"}, "ca-dir"),
        ({"caAddress": "istiod.istio-system.svc.cluster.local:15012"}, "caAddress"),
        ({"clusterId": "my cluster"}, "clusterId"),
        ({"trustDomain": "spiffe://cluster.local"}, "trustDomain"),
        ({"gateways": {"namespaces": ["Edge"]}}, "namespaces"),
        ({"image": {"digest": "0f3a"}}, "digest"),
        ({"extraEnv": [{"name": "PEERD_LOG_LEVEL", "value": "warn"}]}, "PEERD_LOG_LEVEL"),
    ],
)
def test_other_values_that_would_stop_peerd_are_refused(values, named):
    with pytest.raises(HelmError, match=named):
        template("peerd", values, namespace=SYSTEM)


def test_what_a_platform_adds_reaches_all_objects_and_pods():
    digest, proxy = "sha256:" + "0f" * 32, {"name": "HTTPS_PROXY", "value": "http://proxy:3128"}
    values = {
        "image": {"digest": digest},
        "commonLabels": {"team": "mesh", "app.kubernetes.io/name": "mine"},
        "podSecurityContext": {"runAsUser": 1000},
        "securityContext": {"readOnlyRootFilesystem": False},
        "extraEnv": [proxy],
    }
    objects = by_name(template("peerd", values, namespace=SYSTEM))
    pods = [objects[key]["spec"]["template"] for key in (("Deployment", "peerd"), ("Job", "peerd-uninstall"))]
    for labels in (each["metadata"]["labels"] for each in (*objects.values(), *pods)):
        assert labels["team"] == "mesh"
        assert labels["app.kubernetes.io/name"].startswith("peerd")
    for pod in (each["spec"] for each in pods):
        (container,) = pod["containers"]
        assert container["image"] == f"peerd@{digest}"
        assert (pod["securityContext"]["runAsUser"], pod["securityContext"]["runAsNonRoot"]) == (1000, True)
        assert container["securityContext"]["readOnlyRootFilesystem"] is False
        assert container["securityContext"]["capabilities"] == {"drop": ["ALL"]}
    (container,) = pods[0]["spec"]["containers"]
    assert proxy in container["env"]
    assert f"--gateway-image=peerd@{digest}" in container["args"]


def test_common_labels_reach_the_links_and_the_gateways_pods():
    values = {
        "commonLabels": {"team": "mesh"},
        "eastwest": {"create": True, "cluster": "east", "network": "east-net"},
        "remote": {"create": True, "items": [{"cluster": "west", "network": "net", "address": "192.0.2.1"}]},
    }
    rendered = template("peering", values, namespace=SYSTEM)
    gateway = msgspec.convert(by_name(rendered)["Gateway", "istio-eastwest"], Gateway)
    objects = [*rendered, *workloads(gateway, {}, INSTALLATION).values()]
    (pod,) = (each["spec"]["template"] for each in objects if "template" in each.get("spec", ()))
    assert [each["metadata"]["labels"]["team"] for each in (*objects, pod)] == ["mesh"] * 7
