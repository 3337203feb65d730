"""On a real API server, peerd creates, changes and deletes the objects that run a Gateway."""

import asyncio
import json
import time
from pathlib import Path

import pytest
import yaml

from peerd.identity import ca_create
from tests.support.builders.kube_objects import deployment, kube_object, namespace
from tests.support.oracles import rbac
from tests.support.rigs.gateway_objects import KINDS, GatewayStory, a_gateway

GOLDEN = Path(__file__).parents[1] / "unit" / "gateway" / "gateway_workloads"


EDGE = "istio-eastwest"


def rights(api, where):
    """Grant peerd the rights to run gateways in the namespace *where*, as the chart does."""
    api.admin.create(namespace(where))
    for tree in rbac.manifests():
        if tree["metadata"]["name"] == "peerd-gateways":
            api.admin.create({**tree, "metadata": {"name": "peerd-gateways", "namespace": where}})


@pytest.fixture
async def cluster(api_server, mesh):
    flags = ("--gateway-image=peerd:test", "--envoy-image=envoy:test", "--trust-domain=cluster.local")
    east = await mesh.add("east", api_server, flags=(*flags, f"--gateway-namespaces={EDGE}"))
    rights(api_server, EDGE)
    await east.start("east-0")
    return east


async def test_objects_are_created_for_a_gateway(cluster):
    """The objects match a file that was recorded from the API server's answers."""
    story = GatewayStory(cluster)
    await story.create(a_gateway("istio-eastwest"))
    expected = {each["kind"]: each for each in yaml.safe_load_all((GOLDEN / "defaults.yaml").read_text())}
    for kind, tree in expected.items():
        actual = story.object(kind, "istio-eastwest")
        assert actual is not None
        tree["metadata"]["ownerReferences"][0]["uid"] = story.uid("istio-eastwest")
        assert missing(tree, {"kind": kind, **actual}) == []


def missing(wanted, actual, at=""):
    """Return the parts of *wanted* that *actual* lacks. Fields that the API server added are ignored."""
    if isinstance(wanted, dict):
        return [
            each
            for key, value in wanted.items()
            for each in (
                missing(value, actual[key], f"{at}.{key}") if key in (actual or {}) else [f"{at}.{key}"]
            )
        ]
    if isinstance(wanted, list):
        if len(wanted) != len(actual):
            return [f"{at}: {len(actual)} of {len(wanted)}"]
        return [
            each
            for number, pair in enumerate(zip(wanted, actual, strict=True))
            for each in missing(*pair, f"{at}[{number}]")
        ]
    return [] if wanted == actual else [f"{at}: {actual!r}, not {wanted!r}"]


async def test_changes_follow_and_an_edit_is_undone(cluster):
    story = GatewayStory(cluster)
    await story.create(
        a_gateway("istio-eastwest", parameters="edge"), {"service": "spec: {type: ClusterIP}\n"}
    )
    await story.until(
        lambda: story.object("Service", "istio-eastwest")["spec"]["type"] == "ClusterIP", "its type"
    )
    await cluster.until_condition(a_gateway("istio-eastwest"), "Programmed", status="True")
    address = story.object("Service", "istio-eastwest")["spec"]["clusterIP"]
    assert story.gateway("istio-eastwest")["status"]["addresses"] == [{"type": "IPAddress", "value": address}]

    story.parameters(
        "edge",
        {"horizontalPodAutoscaler": "spec: {maxReplicas: 4}\n", "service": "spec: {type: ClusterIP}\n"},
    )
    await story.until(lambda: story.object("HorizontalPodAutoscaler", "istio-eastwest"), "an autoscaler")
    story.parameters("edge", {"service": "spec: {type: ClusterIP}\n"})
    await story.until(lambda: not story.object("HorizontalPodAutoscaler", "istio-eastwest"), "its end")

    deployment = story.object("Deployment", "istio-eastwest")
    cluster.api.admin.patch(
        deployment, {"spec": {"replicas": 7, "strategy": {"rollingUpdate": {"maxSurge": 5}}}}
    )
    await story.until(
        lambda: (
            story.object("Deployment", "istio-eastwest")["spec"]["strategy"] == deployment["spec"]["strategy"]
        ),
        "the strategy as before",
    )
    assert story.object("Deployment", "istio-eastwest")["spec"]["replicas"] == 7, (
        "an autoscaler may have set it"
    )

    story.change("istio-eastwest", {"metadata": {"labels": {"istio.io/expose-istiod": None}}})

    def ports():
        return [each["name"] for each in story.object("Service", "istio-eastwest")["spec"]["ports"]]

    await story.until(lambda: ports() == ["hbone", "status"], "15012 is exposed no more")


async def test_roots_of_other_trust_domains_reach_the_gateway(cluster, tmp_path):
    story = GatewayStory(cluster)
    await story.create(a_gateway("istio-eastwest"))
    theirs = ca_create.root_files(ca_create.make_root("other", time.time()))["root-cert.pem"].decode()
    mesh = kube_object(
        "ConfigMap",
        "istio",
        "istio-system",
        data={
            "mesh": yaml.safe_dump({"caCertificates": [{"pem": theirs, "trustDomains": ["other.example"]}]})
        },
    )

    def handed():
        deployment = story.object("Deployment", "istio-eastwest")
        bundles = [
            json.loads(each["value"])
            for container in deployment["spec"]["template"]["spec"]["containers"]
            for each in container.get("env", ())
            if each["name"] == "PEERD_GATEWAY_TRUST_JSON"
        ]
        return bundles[0] if bundles else None

    assert handed() is None
    cluster.api.admin.create(mesh)
    await story.until(lambda: handed() == {"other.example": theirs}, "the roots in the Deployment")
    cluster.api.admin.delete(mesh)
    await story.until(lambda: handed() is None, "no roots any more")


async def test_bad_parameters_change_nothing_and_are_reported(cluster):
    story = GatewayStory(cluster)
    await story.create(
        a_gateway("istio-eastwest", parameters="edge"), {"deployment": "spec: {replicas: 3}\n"}
    )
    await story.until(lambda: story.object("Deployment", "istio-eastwest")["spec"]["replicas"] == 3, "three")
    story.parameters("edge", {"deployment": "spec: [", "service": "spec: {type: NodePort}\n"})
    refused = await cluster.until_condition(a_gateway("istio-eastwest"), "Accepted", status="False")
    assert "ConfigMap edge, deployment: is not valid YAML" in refused["message"]
    assert story.object("Deployment", "istio-eastwest")["spec"]["replicas"] == 3
    story.parameters("edge", {"deployment": "spec: {replicas: 4}\n"})
    await story.until(lambda: story.object("Deployment", "istio-eastwest")["spec"]["replicas"] == 4, "four")
    await cluster.until_condition(a_gateway("istio-eastwest"), "Accepted", status="True")


async def test_two_gateways_have_separate_objects_and_are_deleted_separately(cluster):
    """A Gateway's objects are also removed if the Gateway is deleted while peerd is not running."""
    story = GatewayStory(cluster)
    await story.create(a_gateway("one"))
    await story.create(a_gateway("two"))
    story.delete("one")
    await story.until(lambda: not story.objects("one"), "the end of one")
    assert {each["kind"] for each in story.objects("two")} == KINDS - {"HorizontalPodAutoscaler"}

    replica = cluster.replicas["east-0"]
    await replica.stop()
    story.delete("two")
    await asyncio.sleep(0)
    await cluster.start("east-0")
    await story.until(lambda: not story.objects("two"), "the end of two")


async def test_objects_of_others_are_not_changed(cluster):
    theirs = deployment("istio-eastwest", {"name": "c", "image": "i"}, labels={"app": "theirs"})
    cluster.api.admin.create(theirs)
    story = GatewayStory(cluster)
    cluster.api.admin.create(a_gateway("istio-eastwest"))
    await story.until(lambda: story.object("Service", "istio-eastwest"), "the Service")
    stored = story.object("Deployment", "istio-eastwest")
    assert stored["metadata"]["labels"] == {"app": "theirs"}
    story.delete("istio-eastwest")
    await story.until(lambda: not story.object("Service", "istio-eastwest"), "the end of the Service")
    assert story.object("Deployment", "istio-eastwest") is not None


async def test_gateways_are_run_where_peerd_is_told_to(cluster):
    """peerd does not run a Gateway outside --gateway-namespaces. The Gateway's status gives the reason."""
    admin = cluster.api.admin

    def lying_in(where, kind=""):
        tree = a_gateway("istio-eastwest")
        return (
            kube_object(kind, "istio-eastwest", where)
            if kind
            else {**tree, "metadata": {**tree["metadata"], "namespace": where}}
        )

    admin.create(namespace("elsewhere"))
    admin.create(lying_in("elsewhere"))
    admin.create(lying_in(EDGE))

    for kind in ("ServiceAccount", "Service", "Deployment"):
        await cluster.until(lambda kind=kind: admin.get(lying_in(EDGE, kind)), 30, f"{kind} in {EDGE}")
    refused = await cluster.until_condition(lying_in("elsewhere"), "Accepted", status="False")
    assert "istio-system, istio-eastwest only" in refused["message"]
    assert admin.get(lying_in("elsewhere", "Deployment")) is None
    admin.delete(lying_in(EDGE))
    await cluster.until(lambda: admin.get(lying_in(EDGE, "Deployment")) is None, 30, "the end of it")
