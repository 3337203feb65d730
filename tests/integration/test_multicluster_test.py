"""`peerd multicluster test` with real API servers and peerds. tests/real has the real calls."""

import asyncio
import json
import os
import signal
import sys
from pathlib import Path
from subprocess import PIPE
from types import SimpleNamespace

import pytest
import pytest_asyncio

from peerd.operate.clusters import open_clusters
from peerd.operate.connectivity.plan import read_member
from peerd.operate.connectivity.run import Run, Wanted
from tests.support.apiserver import kubeconfig
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes.called_mesh import SILENT, CalledMesh
from tests.support.oracles import rbac
from tests.support.rigs.documented import cluster_role
from tests.support.rigs.operated import peerd, running
from tests.support.rigs.ports import unused_ports
from tests.support.rigs.stand_in_node import stand_in_node

__all__ = ["running"]

pytestmark = pytest.mark.asyncio(loop_scope="module")

NAMESPACE = "probe"
OPERATOR = f"system:serviceaccount:{SYSTEM}:operator"
LOGIN = {".dockerconfigjson": "e30="}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def linked(running, tmp_path_factory):
    """East has a link to west, but not the other way round. The operator has the documented rights."""
    east, west = running
    east.link(west)
    role = cluster_role("peerd-tester")
    contexts = {"away": ({"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}, {"token": "unused"})}
    for cluster in running:
        cluster.api.admin.create(role)
        rbac.bind(cluster.api, role["metadata"]["name"], "operator")
        contexts[cluster.name] = cluster.api.access(cluster.api.token(SYSTEM, "operator"))
        # peerd's Pod gets pull secrets. One of them is no login to a registry.
        pod = cluster.api.admin.get(kube_object("Pod", f"{cluster.name}-0", SYSTEM))
        pod["spec"]["imagePullSecrets"] = [{"name": name} for name in ("registry", "other", "missing")]
        cluster.api.admin.delete(pod)
        cluster.api.admin.create(pod)
        login = {"type": "kubernetes.io/dockerconfigjson", "data": LOGIN}
        cluster.api.admin.create(kube_object("Secret", "registry", SYSTEM, **login))
        cluster.api.admin.create(kube_object("Secret", "other", SYSTEM, data=LOGIN))
    # Only in east may the operator copy Secrets.
    rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "create"]}]
    east.api.admin.create(kube_object("ClusterRole", "secrets", rules=rules))
    rbac.bind(east.api, "secrets", "operator")
    contexts["twin"] = contexts["east"]
    config = kubeconfig.write(tmp_path_factory.mktemp("operator") / "config", contexts)
    await east.until(lambda: may(east, "get", "secrets"), 30, "the effect of the new roles")
    await west.until(lambda: may(west, "list", "pods"), 30, "the effect of the new role")
    return SimpleNamespace(east=east, west=west, config=config)


@pytest_asyncio.fixture(loop_scope="module")
async def rig(linked):
    mesh = CalledMesh()
    async with (
        stand_in_node(linked.east, mesh, NAMESPACE) as east,
        stand_in_node(linked.west, mesh, NAMESPACE) as west,
    ):
        yield SimpleNamespace(**vars(linked), mesh=mesh, nodes=(east, west))
    assert not [each.name for each in (linked.east, linked.west) if namespace_in(each)]


def may(cluster, verb, resource):
    spec = {"user": OPERATOR, "resourceAttributes": {"verb": verb, "resource": resource}}
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    return cluster.api.admin.request("POST", path, {"spec": spec})["status"]["allowed"]


def namespace_in(cluster):
    return cluster.api.admin.get(kube_object("Namespace", NAMESPACE))


async def start(rig, *words):
    command = [Path(sys.executable).with_name("peerd"), "multicluster", "test", "--contexts=east,west"]
    environment = os.environ | {"KUBECONFIG": str(rig.config)}
    return await asyncio.create_subprocess_exec(
        *command, f"--namespace={NAMESPACE}", *words, env=environment, stdout=PIPE, stderr=PIPE
    )


async def finish(process, code):
    output, progress = (each.decode() for each in await process.communicate())
    assert process.returncode == code, progress + output
    return output, progress


async def test_a_one_way_link_passes_and_only_the_own_namespace_is_written(rig):
    marks = [each.api.audit.mark() for each in (rig.east, rig.west)]
    output, progress = await finish(await start(rig, "--label=team=mesh"), 0)
    _, row, _, *rest = output.splitlines()
    assert row.split()[:4] == ["east", "west", "4.0", "ms"]
    assert rest == ["west to east: not linked, so not tested", "Passed: 5 steps passed, 0 failed"]

    in_east, in_west = (node.removed for node in rig.nodes)
    labels = in_west["Namespace"][0]["metadata"]["labels"]
    # The API server has admitted the Pods under this label.
    assert (labels["pod-security.kubernetes.io/enforce"], labels["team"]) == ("restricted", "mesh")
    assert [pod["spec"]["containers"][0]["image"] for pod in in_west["Pod"]] == ["peerd:0.13.0"] * 3
    assert [(each["metadata"]["name"], each["data"]) for each in in_east["Secret"]] == [("registry", LOGIN)]
    assert in_east["Pod"][0]["spec"]["imagePullSecrets"] == [{"name": "registry"}]
    assert "west: going on without the pull secret registry" in progress

    for cluster, mark in zip((rig.east, rig.west), marks, strict=True):
        requests = cluster.api.audit.requests(OPERATOR, mark)
        writes = [each for each in requests if each.verb not in {"get", "list"}]
        assert {each.name if each.resource == "namespaces" else each.namespace for each in writes} == {
            NAMESPACE
        }
        assert {each.resource for each in rbac.refused(requests)} <= {"secrets"}


async def test_a_failure_is_explained_while_the_pods_exist(rig):
    """No istio-cni has added these Pods to the mesh."""
    rig.mesh.fault = lambda *call: call[-1] > 1 and SILENT
    output, _ = await finish(await start(rig), 1)
    *_, seen, cause, verdict = output.splitlines()
    assert seen.startswith("east to west, large transfer: failed: the client's call to server-west.probe.")
    assert cause.startswith("  The call fails at the caller in east: ")
    assert verdict == "Failed: 4 steps passed, 1 failed"


async def test_a_namespace_that_exists_is_left_alone(rig):
    """It even has the label of another run."""
    theirs = rig.west.api.admin.create(kube_object("Namespace", NAMESPACE, labels={"peerd.io/test": "1"}))
    try:
        output, _ = await finish(await start(rig), 1)
        assert f"west: the namespace {NAMESPACE} exists" in output
        assert namespace_in(rig.west) == theirs
        assert rig.nodes[0].removed["Pod"] == []
    finally:
        rig.west.api.admin.delete(theirs)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
async def test_an_interrupted_run_cleans_up(rig, number):
    rig.mesh.fault = lambda *_: SILENT
    process = await start(rig)
    await rig.nodes[1].has_pods.wait()
    process.send_signal(number)
    output, _ = await finish(process, 130)
    assert output.splitlines()[-1] == "Not finished: 0 steps passed, 0 failed, 5 not run"


async def test_a_pod_that_cannot_start_and_a_cluster_that_is_away_are_named(rig):
    rig.nodes[1].status = {"phase": "Failed", "reason": "OutOfcpu", "message": "the node is full"}
    output, _ = await finish(await start(rig, "--context=away", "--output=json"), 1)
    result = json.loads(output)
    away, ended = result["problems"]
    assert away.startswith("context away: ")
    assert ended == "west: the test's Pod client has ended: OutOfcpu: the node is full"
    assert (result["passed"], result["directions"][0]["steps"]["name"]["result"]) == (False, "skipped")


async def in_process(rig, *contexts, **labels):
    async with open_clusters(str(rig.config), contexts) as clusters:
        return await Run(Wanted(NAMESPACE, labels, 60), print, asyncio.Event()).test(clusters)


async def test_a_cluster_that_is_named_twice_and_a_refused_label_fail_the_run(rig):
    (problem,) = (await in_process(rig, "east", "west", "twin")).problems
    assert problem.startswith("contexts east and twin: both have the cluster id east")
    in_east, _ = sorted((await in_process(rig, "east", "west", team="not valid")).problems)
    assert in_east.startswith("east: create Namespace: 422 Invalid")


async def test_the_names_of_a_cluster_have_the_domain_of_its_segment(rig):
    admin, system = rig.west.api.admin, kube_object("Namespace", SYSTEM)
    admin.create(kube_object("Segment", "acme", SYSTEM, spec={"domain": "mesh.acme"}))
    admin.patch(system, {"metadata": {"labels": {"admin.solo.io/segment": "acme"}}})
    try:
        async with open_clusters(str(rig.config), ["west"]) as (west,):
            assert (await read_member(west, 1)).host("server", "probe") == "server.probe.mesh.acme"
    finally:
        admin.patch(system, {"metadata": {"labels": {"admin.solo.io/segment": None}}})


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--contexts=east,east"], "name two clusters or more"),
        (["--contexts=east,west", "--namespace=Shop"], "is not the name of a namespace"),
        (["--contexts=east,west", "--label=team"], "write KEY=VALUE"),
        (["--contexts=east,west", "--label=pod-security.kubernetes.io/enforce=privileged"], "leave it out"),
        (["--contexts=east,west", "--wait=0"], "no time to start"),
    ],
)
async def test_wrong_usage_is_refused_before_any_cluster_is_asked(words, message, tmp_path):
    assert message in (await peerd("multicluster", "test", *words, config=tmp_path / "none", code=2)).stderr
