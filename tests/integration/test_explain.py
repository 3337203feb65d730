"""`peerd explain` with real API servers and peerds, as an operator and as a developer with few rights."""

import json
from functools import partial

import pytest
import pytest_asyncio
import yaml

from tests.support.apiserver import kubeconfig
from tests.support.builders.kube_objects import SYSTEM, kube_object, pod, service
from tests.support.rigs.checked_pair import CheckedPair
from tests.support.rigs.documented import ROOT, commands
from tests.support.rigs.operated import peerd
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="module")

RBAC = "rbac.authorization.k8s.io"
WEST_ONLY = "west-only.shop.mesh.internal"


def developer(api):
    """Return the access of an account that may only read Pods, Services and Istio's objects in shop."""
    kinds = ["pods", "services", "serviceentries", "authorizationpolicies"]
    groups = ["", "networking.istio.io", "security.istio.io"]
    named = {"apiVersion": f"{RBAC}/v1", "metadata": {"name": "developer", "namespace": "shop"}}
    api.admin.create(
        named
        | {"kind": "Role", "rules": [{"apiGroups": groups, "resources": kinds, "verbs": ["get", "list"]}]}
    )
    subjects = [{"kind": "ServiceAccount", "namespace": "shop", "name": "developer"}]
    role = {"apiGroup": RBAC, "kind": "Role", "name": "developer"}
    api.admin.create(named | {"kind": "RoleBinding", "roleRef": role, "subjects": subjects})
    return api.access(api.token("shop", "developer"))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pair(module_api_servers, tmp_path_factory):
    """West's Pod declares no port. Its kubelet has nothing behind port 8080."""
    pair = CheckedPair(module_api_servers, tmp_path_factory.mktemp("pair"))
    try:
        await pair.begin()
        east, west = pair.east.api, pair.west.api
        east.admin.create(pod("client", "client", "10.244.9.1"))
        west.admin.create(pod("deaf-1", "deaf", "10.244.9.2", node="node-with-kubelet"))
        west.admin.create(
            pod("ztunnel-2", "ztunnel", "10.244.9.3", namespace=SYSTEM, node="node-with-kubelet")
        )
        pair.west.service("deaf", "0.20", 0, labels={"solo.io/service-scope": "global"})
        deny = {"action": "DENY", "rules": [{}], "selector": {"matchLabels": {"app": "west-only"}}}
        west.admin.create(kube_object("AuthorizationPolicy", "closed", "shop", spec=deny))
        gone = {"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}, east.access()[1]
        contexts = {"east": east.access(), "west": west.access(), "gone": gone}
        kubeconfig.write(
            pair.kubeconfig, contexts | {"dev-east": developer(east), "dev-west": developer(west)}
        )
        yield pair
    finally:
        await pair.close()


async def explain(pair, *words, says, code):
    """Run the command until it says the words *says*, because peerd needs a moment for new objects."""
    run = partial(peerd, "explain", *words, "--from", "shop/client", config=pair.kubeconfig, code=None)
    done = await until(run, lambda done: print(done.output) or says in done.output, pause=1)
    assert done.exit_code == code, done.output
    return done.output


async def test_an_operator_follows_the_call_as_far_as_the_contexts_reach(pair):
    output = await explain(pair, WEST_ONLY, "--contexts", "west,east", "-o", "json", says="denies", code=1)
    report = json.loads(output)
    assert [hop["hop"] for hop in report["hops"]] == [
        "caller",
        "name",
        "waypoint",
        "clusters",
        "gateway",
        "pods",
        "policy",
    ]
    assert (report["cause"]["cluster"], report["notes"]) == ("west", [])
    await explain(pair, f"http://{WEST_ONLY.upper()}./path", says="Nothing that is known stops", code=0)
    await explain(pair, WEST_ONLY, "--contexts", "east,gone", says="gone could not be reached", code=3)


async def test_the_example_of_the_manual(pair):
    """The addresses differ, and this Pod declares no port."""
    (command,) = commands("docs/apps/explain.md", "Follow a call")
    pair.east.api.admin.create(ours := service("west-only", {"istio.io/global": "true"}, clusterIP=""))
    try:
        await explain(pair, "west-only.shop", "--contexts", "east,west", says="denies", code=1)
        output = (await peerd(*command.split()[1:], config=pair.kubeconfig, code=1)).output
    finally:
        pair.east.api.admin.delete(ours)
    page = (ROOT / "docs/apps/explain.md").read_text()
    assert [line.split()[1] for line in output.splitlines() if line not in page] == [
        "name",
        "gateway",
        "pods",
        "declare",
    ]


async def test_a_test_connection_finds_that_nothing_listens(pair):
    words = "deaf.shop.mesh.internal:80", "--contexts", "east,west"
    await explain(pair, *words, says="nothing listens on port 8080 of deaf-1", code=1)
    await explain(pair, *words, "--no-connect", says="not known whether a program listens", code=0)


async def test_a_network_policy_is_named_and_the_server_accepts_the_printed_one(pair):
    west, words = (
        pair.west.api.admin,
        ("deaf.shop.mesh.internal:80", "--contexts", "east,west", "--no-connect"),
    )
    spec = {"podSelector": {"matchLabels": {"app": "deaf"}}, "ingress": [{"from": [{"podSelector": {}}]}]}
    metadata = {"name": "wall", "namespace": "shop"}
    policies = [
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}
    ]
    west.create(policies[0])
    try:
        output = await explain(pair, *words, says="NetworkPolicy shop/wall drops", code=1)
        policies.append(yaml.safe_load(output.partition("# Apply this in west:")[2].partition("\n\n")[0]))
        name = policies[1]["metadata"]["name"]
        check = partial(
            peerd, "check", "--contexts=west", "--only=services", config=pair.kubeconfig, code=None
        )
        await until(check, lambda done: print(done.output) or name in done.output, pause=1)
        west.create(policies[1])
        await explain(pair, *words, says="not known whether a program listens", code=0)
        await until(check, lambda done: "shop/wall" not in done.output, pause=1)
    finally:
        for each in policies:
            west.delete(each)


async def test_a_developer_gets_the_cause_from_the_own_namespace_alone(pair):
    mark = pair.east.api.audit.mark()
    output = await explain(
        pair, WEST_ONLY, "--contexts", "dev-east,dev-west", says="shop/closed denies", code=1
    )
    assert "because you may not ask peerd" in output
    await explain(pair, "both.shop.mesh.internal", "--context", "dev-east", says=" go to ", code=0)
    await explain(pair, "bot.shop.mesh.internal", "--context", "dev-east", says="you mean both.shop", code=1)
    await explain(pair, f"istiod.{SYSTEM}.svc", "--context", "dev-east", says="you may not list", code=0)
    requests = pair.east.api.audit.requests("system:serviceaccount:shop:developer", since=mark)
    assert {each.verb for each in requests} == {"get", "list"}


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["a.b:99999", "--from", "shop/client"], "is not NAME[:PORT]"),
        (["a b", "--from", "shop/client"], "is not NAME[:PORT]"),
        (["a", "--from", "shop/../client"], "is not a Pod"),
        (["a", "--from", "shop/client", "-n", "bank"], "names another namespace"),
        (["a", "--from", "client"], "no such Pod in namespace default of east"),
    ],
)
async def test_wrong_usage_is_named(pair, words, message):
    assert message in (await peerd("explain", *words, config=pair.kubeconfig, code=2)).output
