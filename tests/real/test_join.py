"""`peerd join` and `peerd leave` in meshes from Istio's own charts, with the commands of the guides."""

import time
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest

from tests.real import faults, istio, sample
from tests.real.calls import calling
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, at_once, until
from tests.real.empty import NEEDS_EMPTY
from tests.real.operators import NAMES, NEW_IMAGE, Operator
from tests.real.pods import named
from tests.real.with_istiod import shop
from tests.support.rigs.documented import commands

pytestmark = NEEDS_EMPTY
ADD, REPLACE = "docs/start/add-to-istio.md", "docs/start/replace-remote-secrets.md"
SERVERS, GLOBAL = {"app": "server"}, {"istio.io/global": "true"}
REVIEWS = shop.ordinary("reviews")
REFUSED = SimpleNamespace(context="RBAC: access denied")
OUR_GATEWAY = "gateway.networking.k8s.io/gateway-name=istio-eastwest"
ONE_REPLICA = "{peerd: {replicas: 1}, peering: {eastwest: {deployment: {replicas: 1}}}}"
CHECK = "peerd multicluster check --contexts east,west"


@pytest.fixture
def operator(empty, tmp_path, request):
    operator = Operator(tmp_path / "folder", empty, getattr(request, "param", istio.HELMS[0]))
    operator.use_checkout()
    (operator.folder / "small.yaml").write_text(ONE_REPLICA)
    return operator


def follow(operator, page, heading, options=""):
    """Run the commands of a section, and answer its question with yes."""
    text = "".join(commands(page, heading)).replace("registry.example.com/peerd:0.13.0", NEW_IMAGE)
    text = text.replace("--namespace shop", f"--namespace {NAMESPACE}")
    text = text.replace("--image", "--values small.yaml --image")  # test clusters may have one small node
    return operator.run(f"{text.rstrip()} {options} <<< y")


def installed(cluster):
    """Return what `leave` must restore."""
    kinds = f"deployments,daemonsets,services,secrets,serviceaccounts,{GATEWAYS},proxyconfigs"
    trees = [
        *cluster.items(kinds, namespace=SYSTEM),
        *cluster.items("serviceentries,workloadentries,clusterroles", "--all-namespaces"),
        cluster.get("configmap", "istio-ca-root-cert", SYSTEM),
        cluster.get("namespace", SYSTEM),
    ]
    return {
        (tree["kind"], tree["metadata"]["name"]): (
            tree["metadata"].get("labels"),
            hash(repr(tree.get("data"))),  # a failure must not print keys
            tree.get("spec", {}).get("template", {}).get("spec"),
        )
        for tree in trees
    }


def open_shop(cluster, *, has_reviews, revision=""):
    """All Services but `plain` are behind a waypoint, which refuses `closed`, and /admin of `reviews`."""
    sample.install(cluster, 1, [])
    waypoint = shop.gateway(shop.WAYPOINT, "istio-waypoint", name="mesh", port=15008, protocol="HBONE")
    waypoint["metadata"]["labels"] = {"istio.io/rev": revision} if revision else {}
    cluster.apply(
        waypoint,
        named("security.istio.io/v1", "PeerAuthentication", "all") | {"spec": {"mtls": {"mode": "STRICT"}}},
        shop.pod(shop.CLIENT, "client"),
        shop.service("plain", {}, SERVERS),
        *(shop.service(name, shop.BEHIND_WAYPOINT, SERVERS) for name in ("open", "closed")),
        shop.service("reviews", shop.BEHIND_WAYPOINT, SERVERS if has_reviews else None),
        shop.policy("closed", "DENY", methods=["GET"]),
        shop.policy("reviews", "DENY", paths=["/admin"]),
    )
    cluster.settle(until(lambda: cluster.get("deployment", shop.WAYPOINT), "istiod makes the waypoint"))
    shop.ready(cluster, shop.CLIENT)


@contextmanager
def counted(plans):
    """Run callers. Afterwards the result has, for each one, the calls that failed or got a wrong answer."""
    wrong = {}
    with ExitStack() as stack:

        def start(plan):
            cluster, service, answerer, program = plan
            return stack.enter_context(calling(cluster, shop.ordinary(service), [answerer], program))

        callers = at_once(start, plans.values())
        yield wrong
        ended = time.monotonic()
        time.sleep(5)
    for (title, (_, _, answerer, _)), caller in zip(plans.items(), callers, strict=True):
        calls = caller.calls()
        assert calls.between(ended)
        if others := caller.unexplained([call for call in calls if call.answer != answerer.context]):
            wrong[title] = others
        print(f"\n{title}: {calls}; wrong: {others}", end="")


def join_share_and_leave(operator, clusters, options=""):
    """Return the plan of `join`, and the local calls that went wrong."""
    east, west = clusters
    before = at_once(installed, clusters)
    callers = {
        "direct": (west, "plain", west, "caller"),
        "through the waypoint": (east, "open", east, "caller"),
        "forbidden": (west, "closed", REFUSED, "caller"),
        "long connections": (east, "plain", east, "pool"),
    }
    follow(operator, ADD, "Check first")
    with counted(callers) as wrong:
        plan = follow(operator, ADD, "Join the clusters", options).partition("Carry out this plan?")[0]
        assert west.context in follow(operator, ADD, "Share a Service").splitlines()
        shop.expect(east, [(REVIEWS, "/", {}), (REVIEWS, "/admin", {})], [200, 403])
        shop.expect_routed(east, "reviews", [west.context])
        east.kubectl("label", "service", "reviews", "istio.io/use-waypoint-")  # now ztunnel calls west
        time.sleep(3)
        shop.expect(east, [(REVIEWS, "/", {}), (REVIEWS, "/admin", {})], [200, 403])
        east.kubectl("label", "service", "reviews", f"istio.io/use-waypoint={shop.WAYPOINT}")
        assert "There is nothing to do." in follow(operator, ADD, "Join the clusters", options)
        operator.run(CHECK)
        follow(operator, ADD, "Remove peerd", options)
    assert at_once(installed, clusters) == before
    return plan, wrong


def test_two_default_meshes_join_and_leave(empty, operator):
    """Each has a self-signed root, the name Kubernetes and no network. Only the announced restarts hurt."""
    at_once(istio.install, empty)
    at_once(lambda cluster: open_shop(cluster, has_reviews=cluster is empty[1]), empty)
    (operator.folder / "east.yaml").write_text("{cluster: east, network: east-net, version: 1.30.3}")
    assert "peerd join --context east" in operator.run("peerd install east.yaml --context east", code=1)
    plan, wrong = join_share_and_leave(operator, empty)
    assert "east, west: Restart the ztunnels" in plan
    assert len(wrong.pop("long connections", ())) <= 2 * 20  # each ends once in `join` and once in `leave`
    assert not wrong


@pytest.mark.parametrize("operator", istio.HELMS[-1:], indirect=True, ids=["last-helm"])
def test_roots_change_without_a_restart(empty, operator):
    """The meshes have a revision and a network. Their certificates last for minutes, not for a day."""

    def install(name):
        cluster = empty[NAMES.index(name)]
        short = {"SECRET_TTL": "4m"}
        istio.install(cluster, network=name, revision="blue", proxy_env=short, helm=istio.HELMS[-1])
        open_shop(cluster, has_reviews=name == "west", revision="blue")

    at_once(install, NAMES)
    plan, wrong = join_share_and_leave(operator, empty, "--no-restart")
    assert "OPEN CONNECTIONS" not in plan
    assert not wrong


@pytest.fixture
def with_secrets(empty, operator):
    """Istio's own multicluster, with its own gateways. Only west has Pods of `reviews`."""
    east, west = empty
    operator.run("peerd certs root --dir certs\npeerd certs cluster east west --root certs --dir certs")

    def install(name):
        cluster, ca = empty[NAMES.index(name)], operator.folder / "certs" / name
        istio.install(cluster, name, f"{name}-net", ca=ca, env={"AMBIENT_ENABLE_MULTI_NETWORK": "true"})
        istio.add_gateway(cluster, f"{name}-net")
        sample.install(cluster, int(cluster is west), [])
        cluster.apply(shop.service("reviews", GLOBAL, SERVERS))

    at_once(install, NAMES)
    istio.add_remote_secret(east, west, "west")
    istio.add_remote_secret(west, east, "east")
    return empty


def test_from_remote_secrets_to_peerd_and_back(with_secrets, operator):
    """West calls `ratings`, which only east has, also while it alone has a remote secret."""
    east, west = with_secrets
    east.apply(shop.pod("ratings", east.context, {"ratings": "yes"}))
    for cluster in with_secrets:
        cluster.apply(shop.service("ratings", GLOBAL))

    def secrets():
        return [
            len(each.items("secrets", "-l", "istio/multiCluster,!peerd.io/mirrors", "-A"))
            for each in with_secrets
        ]

    before = at_once(installed, with_secrets)
    callers = {
        "east to west": (east, "reviews", west, "caller"),
        "long connections": (east, "reviews", west, "pool"),
        "west to east": (west, "ratings", east, "caller"),
    }
    with counted(callers) as wrong:
        assert "OPEN CONNECTIONS" not in follow(operator, REPLACE, "Move the first cluster")
        assert secrets() == [0, 1]
        follow(operator, REPLACE, "Move the next cluster")
        assert secrets() == [0, 0]
        time.sleep(10)
        shop.expect_routed(east, "reviews", [west.context])
        shop.expect_routed(west, "ratings", [east.context])
        operator.run(CHECK)
        follow(operator, REPLACE, "Go back")
        until(
            lambda: not any(each.items("pod", "-l", OUR_GATEWAY, "-A") for each in with_secrets), "no gateway"
        )
    assert not wrong
    assert at_once(installed, with_secrets) == before
    measure_cut_off(east, west)


def measure_cut_off(east, west):
    """With remote secrets, calls stay with a cluster that is cut off. The manual compares peerd with this."""
    sample.install(east, 1, [])
    with calling(east, REVIEWS, [east, west]) as caller, faults.cut_off_from_istiod(west, east) as fault:
        time.sleep(120)
    calls = caller.calls().between(fault.complete, fault.repaired)
    last = calls.failed()[-1].began - fault.complete
    print(f"\n{calls}; the last one failed after {last:.0f} s of {fault.repaired - fault.complete:.0f} s")
    assert last > 100
