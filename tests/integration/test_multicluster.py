"""`peerd multicluster` with whole peerds on real API servers, for an operator with kubeconfigs."""

import asyncio
import re
import shlex

import pytest
import pytest_asyncio
import yaml

from peerd.model import balancers
from peerd.model.keys import IMPORT_NAMESPACES, IMPORTERS, ISSUER, LINKED_FROM
from peerd.operate.trees import conditions
from peerd.status.conditions import CONNECTED
from tests.support.apiserver import kubeconfig
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.balancer import Balancer
from tests.support.helm import helm
from tests.support.oracles import rbac
from tests.support.rigs.documented import cluster_role
from tests.support.rigs.operated import ROOT, paste, peerd, running, write_kubeconfig
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

__all__ = ["running"]

pytestmark = pytest.mark.asyncio(loop_scope="module")

EAST, WEST = "admin@east/eu:1", "arn:aws:eks:us-west-1:123456789012:cluster/west"


@pytest_asyncio.fixture(loop_scope="module")
async def pair(running):
    """Return both clusters, not linked. Afterwards, delete the objects that the test made."""
    yield running
    for cluster in running:
        await cluster.disconnect()
        annotate(cluster, IMPORTERS, None)
        annotate(cluster, LINKED_FROM, None)
        await asyncio.to_thread(cluster.api.reset)


def annotate(cluster, key, value):
    namespace = kube_object("Namespace", "istio-system")
    cluster.api.admin.patch(namespace, {"metadata": {"annotations": {key.name: value}}})


def applied(here, there):
    """Return the line that `link` prints for an applied Gateway. Users' scripts look for this line."""
    return (
        f'Gateway istio-system/istio-remote-peer-{there} applied to cluster "{here}"'
        f' pointing to cluster "{there}" (network "{there}-net")'
    )


def gateways(cluster):
    return cluster.api.admin.items("gateway.networking.k8s.io/v1", "Gateway")


def without_status(tree):
    """Return an object without the fields that change when peerd writes its status."""
    metadata = tree["metadata"] | {"resourceVersion": None, "managedFields": None}
    return tree | {"metadata": metadata, "status": None}


async def test_two_separate_clusters_become_a_pair(pair, tmp_path):
    """`expose` and `link` are enough. Both commands can be run again, and then report what they repaired."""
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {EAST: east.api, WEST: west.api})
    both = f"--contexts={EAST},{WEST}"

    async def run(*words, code=0):
        return (await peerd("multicluster", *words, config=config, code=code)).stdout.splitlines()

    printed = yaml.safe_load("\n".join(await run("expose", "--generate")))
    assert (printed["kind"], gateways(east)) == ("Gateway", [])
    lines = await run("expose", both)
    assert [line for line in lines if line.startswith("Gateway")] == [
        f'Gateway istio-system/istio-eastwest created in cluster "{name}" (network "{name}-net")'
        for name in ("east", "west")
    ]

    west.service("reviews", "1.1", 1, labels={"solo.io/service-scope": "global"})
    lines = await run("link", both)
    assert lines[:4] == [applied("east", "west"), "  created", applied("west", "east"), "  created"]
    assert sorted(lines[4:]) == [
        f'"{a}" to "{b}": connected and in sync' for a, b in (("east", "west"), ("west", "east"))
    ]
    client = await east.client(east.replicas["east-0"])
    await client.until(lambda: "shop/reviews.shop.mesh.internal" in client.services, 30, "west's service")

    (link,) = [tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote"]
    address = link["spec"]["addresses"][0]["value"]
    wrong = {"spec": {"addresses": [{"type": "IPAddress", "value": "127.9.9.9"}]}}
    east.api.admin.patch({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", **link}, wrong)
    assert (await run("link", both))[:4] == [
        *(applied("east", "west"), f"  changed: address 127.9.9.9 -> {address}"),
        *(applied("west", "east"), "  unchanged"),
    ]

    # An unreachable cluster does not delay the other clusters, but changes the exit code.
    away = {"server": f"https://127.0.0.1:{unused_ports(1)[0]}"}, {"token": "unused"}
    kubeconfig.write(config, {EAST: east.api.access(), WEST: west.api.access(), "away": away})
    lines = await run("link", f"{both},away", code=3)
    assert lines[:4] == [applied("east", "west"), "  unchanged", applied("west", "east"), "  unchanged"]


async def test_a_second_gateway_in_istio_eastwest_runs_with_the_parameters_of_the_first(pair, tmp_path):
    """The first one's load balancer is private, and its link has a restriction that must move along."""
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {each.name: each.api for each in pair})

    async def run(*words, code=0):
        return (await peerd("multicluster", *words, config=config, code=code)).output

    for advice in re.findall("run `(.*)`", await run("link", "--contexts=east,west", code=1)):
        await paste(advice, config)  # the clusters have no gateways yet
    await run("link", "--from=east", "--to=west")
    private = {"service": "spec: {loadBalancerSourceRanges: [10.0.0.0/8]}"}
    west.api.admin.create(kube_object("ConfigMap", "private", "istio-system", data=private))
    reference = {"parametersRef": {"group": "", "kind": "ConfigMap", "name": "private"}}
    kind = {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway"}
    west.api.admin.patch(kind | gateways(west)[0], {"spec": {"infrastructure": reference}})
    (link,) = [tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote"]
    east.api.admin.patch(kind | link, {"metadata": {"annotations": {IMPORT_NAMESPACES.name: "shop"}}})

    expose = "expose", "--context=west", "--namespace=istio-eastwest"
    printed = [tree["kind"] for tree in yaml.safe_load_all(await run(*expose, "--generate"))]
    assert printed == ["Role", "RoleBinding", "ConfigMap", "ResourceQuota", "ConfigMap", "Gateway"]
    for _ in range(2):  # the second run must not take the parameters away
        await run(*expose)
        assert [tree["spec"]["infrastructure"] for tree in gateways(west)] == [reference, reference]
    service = west.api.admin.get(kube_object("Service", "istio-eastwest", "istio-eastwest"))
    assert service["spec"]["loadBalancerSourceRanges"] == ["10.0.0.0/8"]
    assert balancers.INTERNAL.items() <= service["metadata"]["annotations"].items()
    deployment = west.api.admin.get(kube_object("Deployment", "istio-eastwest", "istio-eastwest"))
    assert deployment["spec"]["template"]["spec"]["priorityClassName"] == "system-cluster-critical"
    await run(*expose, "--no-internal-load-balancer", code=1)  # nobody answers its question
    await run(*expose, "--no-internal-load-balancer", "--yes")
    await until(lambda: not balancers.internal_marks(west.api.admin.get(service)["metadata"]["annotations"]))

    # The stand-in has the first gateway's identity, so the second one does not work yet.
    link_command = "link", "--from=east", "--to=west", "--wait=0"
    move = *link_command[:-1], "--namespace=istio-eastwest"
    assert "keeps Gateway istio-system/" in await run(*move, "--wait=0")
    assert "keeps Gateway istio-system/" in await run(*move, "--wait=3s", code=1)
    assert "Gateway istio-eastwest/istio-remote-peer-west deleted" in await run(
        *move[:-1], "--namespace=istio-system"
    )
    await run(*move, "--wait=0")

    def connected():
        links = (conditions(tree).get(CONNECTED, {}) for tree in gateways(east))
        return [each.get("status") for each in links].count("True")

    await until(lambda: connected() == 2)  # neither link ends the other's stream
    try:
        await west.stop_gateway()
        await west.start_gateway(namespace="istio-eastwest")
        said = await run(*move)
    finally:
        await west.stop_gateway()
        await west.start_gateway()
    assert "Gateway istio-system/istio-remote-peer-west deleted" in said
    assert "unchanged" in await run(*link_command)
    (link,) = [tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote"]
    assert link["metadata"]["namespace"] == "istio-eastwest"
    assert link["metadata"]["annotations"]["gateway.istio.io/service-account"] == "istio-eastwest"
    assert link["metadata"]["annotations"][IMPORT_NAMESPACES.name] == "shop"


async def test_unlink_names_exactly_the_names_that_end(pair, tmp_path):
    """Before `unlink` asks for confirmation, it lists exactly the hostnames that a ztunnel will lose."""
    east, west = pair
    files = [write_kubeconfig(tmp_path / f"{each.name}.yaml", {each.name: each.api}) for each in pair]
    config = ":".join(map(str, files))

    async def run(*words, code=0, text=""):
        done = await peerd("multicluster", *words, config=config, code=code, text=text)
        return (done.stdout + done.stderr).splitlines()

    await run("expose", "--contexts=east,west")
    await run("link", "--from=east", "--to=west")
    shared = {"solo.io/service-scope": "global"}
    for name, ip in (("reviews", "1.1"), ("ratings", "1.2"), ("idle", "1.3")):
        west.service(name, ip, 0 if name == "idle" else 1, labels=shared)
    east.service("ratings", "1.2", 1, labels=shared)
    client = await east.client(east.replicas["east-0"])
    hosts = {f"{name}.shop.mesh.internal" for name in ("reviews", "ratings", "idle")}
    await client.until(lambda: {f"shop/{host}" for host in hosts} <= client.services.keys(), 30, "all names")

    foreseen = await run("drain", "west", "--from=east", "--dry-run")
    drained = await run("drain", "west", "--from=east", "--weight=75")
    assert foreseen == [*drained[1:], "Nothing was changed."]
    assert drained == [
        'Gateway istio-system/istio-remote-peer-west of cluster "east": draining weight 0 -> 75',
        'As far as "east" knows, only "west" serves these names:',
        "  idle.shop.mesh.internal",
        "  reviews.shop.mesh.internal",
    ]
    await run("link", "--from=east", "--to=west")
    (link,) = [tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote"]
    assert link["metadata"]["annotations"]["solo.io/draining-weight"] == "75", "`link` keeps the weight"

    before = set(client.services)
    lines = await run("unlink", "--cluster=west", "--contexts=east", code=1, text="n\n")
    assert lines[0] == 'Unlinking "west" from "east":'
    assert "  names that stay: 1 (served by east)" in lines
    assert without_status(link) in map(without_status, gateways(east))
    ending = {line.strip() for line in lines if line.startswith("    ")}
    lines = await run("unlink", "--cluster=west", "--contexts=east", "--yes", "--drain=1s")
    assert lines[-2].endswith(": draining weight 75 -> 100")
    assert lines[-1] == 'Gateway istio-system/istio-remote-peer-west deleted in cluster "east"'
    await client.until(lambda: len(client.services) <= len(before) - len(ending), 30, "the end of names")
    assert before - set(client.services) == {f"shop/{host}" for host in ending}
    await run("unlink", "--contexts=east,west", "--yes")  # west still admits east
    assert await run("unlink", "--contexts=east,west") == ["There is nothing to unlink."]


async def test_proxy_status_shows_who_is_served_and_who_is_not(pair, tmp_path):
    """Both clusters are in one table with istioctl's columns. A ztunnel without a stream comes first."""
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
    for command in ("expose", "link"):
        await peerd("multicluster", command, "--contexts=east,west", config=config)
    await east.client(east.replicas["east-0"])
    done = await peerd("proxy-status", "--contexts=east,west", config=config)
    head, first, *others = (re.split(r" {5,}", line) for line in done.stdout.splitlines())
    assert head == ["NAME", "CLUSTER", "ISTIOD", "VERSION", "SUBSCRIBED TYPES"]
    assert first == ["ztunnel-1.istio-system", "west", "-", "-", "NOT CONNECTED"]
    assert sorted(row[1:3] + row[4:] for row in others) == [
        ["east", "east-0", "2 (WADS,WDS)"],
        ["east", "west-0", "3 (FSDS,SGDS,WDS)"],
        ["west", "east-0", "3 (FSDS,SGDS,WDS)"],
    ]
    assert {row[0] for row in others if "FSDS" in row[4]} == {"east-0.istio-system", "west-0.istio-system"}
    done = await peerd("ps", "--context=east", "--fail-on=stale", "--all", config=config)
    assert [line.split()[0] for line in done.stdout.split("\n\n")[1].splitlines()] == [
        "CLUSTER",
        "east",
        "west",
    ]
    await peerd("ps", "--context=west", "--fail-on=error", config=config, code=1)
    done = await peerd("ps", "ztunnel-1", "--context=east", config=config)
    assert "served by east-0" in done.stdout

    stranger = east.api.kubeconfig(east.api.token("istio-system", "stranger"), name="stranger")
    done = await peerd("ps", config=stranger, code=3)
    assert "ask for the right to list pods" in done.stderr


async def test_links_that_helm_manages_are_not_changed(pair, tmp_path):
    """The command only says what to change in the Helm release. It can also write the values for helm."""
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
    await peerd("multicluster", "expose", "--contexts=east,west", config=config)
    link = ("multicluster", "link", "--from=east", "--to=west")
    await peerd(*link, config=config)

    async def hand_over(address=""):
        """Run the helm command that `link` prints. If given, *address* replaces the link's address."""
        done = await peerd(*link, "-o", "values", f"--dir={tmp_path / 'links'}", config=config)
        values = tmp_path / "links" / "east.yaml"
        if address:
            values.write_text(re.sub(r"address: .*", f"address: {address}", values.read_text()))
        program, *words = shlex.split(done.stdout)
        assert program == "helm"
        words = [word.replace("$(peerd charts)", str(ROOT / "manifests/charts")) for word in words]
        await asyncio.to_thread(helm, *words, "--kubeconfig", str(config), home=tmp_path)

    await hand_over()
    done = await peerd(*link, config=config)
    assert done.stdout.splitlines()[:2] == [applied("east", "west"), "  unchanged"]

    (there,) = [tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote"]
    address = there["spec"]["addresses"][0]["value"]
    await hand_over("127.9.9.9")
    done = await peerd(*link, config=config, code=1)
    assert "belongs to Helm (peering); change it there" in done.stderr
    assert f"address 127.9.9.9 -> {address}" in done.stderr
    done = await peerd("multicluster", "unlink", "--from=east", "--to=west", "--yes", config=config, code=1)
    assert "belongs to Helm (peering), which would make it again" in done.stderr
    await hand_over()
    await peerd(*link, config=config)


async def test_a_drain_of_helms_gateway_survives_an_upgrade(pair, tmp_path):
    _, west = pair
    config = write_kubeconfig(tmp_path / "config", {"west": west.api})
    weight, grace = "solo.io/draining-weight", "peering.peerd.io/drain-grace"

    async def upgrade(annotations):
        values = {"create": True, "cluster": "west", "network": "west-net", "annotations": annotations}
        words = ("upgrade", "--install", "peering", str(ROOT / "manifests/charts/peering"), "--values=-")
        flags = ("--namespace=istio-system", f"--kubeconfig={config}")
        await asyncio.to_thread(
            helm, *words, *flags, stdin=yaml.safe_dump({"eastwest": values}), home=tmp_path
        )

    def drained():
        (tree,) = gateways(west)
        return [tree["metadata"]["annotations"].get(each) for each in (weight, grace)]

    await upgrade({})
    await peerd("multicluster", "drain", "west", "--grace=2m", config=config)
    await upgrade({"example.com/team": "network"})
    assert drained() == ["100", "120s"]
    await peerd("multicluster", "drain", "west", "--weight=0", config=config)
    assert drained() == [None, None]

    await upgrade({weight: "10"})
    done = await peerd("multicluster", "drain", "west", config=config, code=1)
    assert "Helm (peering), which would undo this" in done.stderr
    assert drained() == ["10", None]


async def test_gateway_behind_node_ports_is_linked_by_nodes_and_ports(pair, tmp_path):
    """The link uses the Node addresses and node ports that peerd reports in the cluster's card."""
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {"east": east.api, "west": west.api})
    words = ("multicluster", "expose", "--context=west", "--service-type=nodeport")
    exposed = (await peerd(*words, config=config)).stdout.splitlines()
    service = next(
        each for each in west.api.admin.items("v1", "Service") if each["spec"]["type"] == "NodePort"
    )
    ports = {each["port"]: each["nodePort"] for each in service["spec"]["ports"]}
    assert exposed[-1] == f"Its address is 127.0.0.1:{ports[15008]}"
    card = (await peerd("multicluster", "card", "--context=west", config=config)).stdout
    gateway = yaml.safe_load(card)["gateway"]
    assert (gateway["dataPort"], gateway["controlPort"]) == (ports[15008], ports[15012])
    control, data = Balancer([west.peer_port]), Balancer([west.gateway_port])
    annotate(west, IMPORTERS, "*")  # it does not link back
    try:
        await control.start(port=ports[15012])
        await data.start(port=ports[15008])
        link = ("multicluster", "link", "--context=east", "--peer=-")
        linked = await peerd(*link, config=config, text=card)
        assert linked.stdout.splitlines()[-1] == '"east" to "west": connected and in sync'
    finally:
        await asyncio.gather(control.close(), data.close())


async def test_a_second_gateway_is_named_with_its_own_node_port(pair, tmp_path):
    _, west = pair
    config = write_kubeconfig(tmp_path / "config", {"west": west.api})
    words = "multicluster", "expose", "--context=west", "--service-type=nodeport"
    await peerd(*words, "--namespace=istio-system", config=config)
    *_, note, address = (await peerd(*words, "--namespace=istio-eastwest", config=config)).stdout.splitlines()
    services = west.api.admin.items("v1", "Service")
    (service,) = (each for each in services if each["metadata"]["namespace"] == "istio-eastwest")
    ports = {each["port"]: each["nodePort"] for each in service["spec"]["ports"]}
    assert address == f"Its address is NODE:{ports[15008]}, on each node"
    assert "also has a gateway in istio-system" in note


async def test_the_documented_rights_are_enough_and_all_needed(pair, tmp_path):
    """The commands run under an account that has only the ClusterRole of the manual."""
    role = cluster_role("peerd-operator")
    tokens = {}
    for cluster in pair:
        cluster.api.admin.create(role)
        rbac.bind(cluster.api, role["metadata"]["name"], "operator")
        tokens[cluster.name] = cluster.api.token("istio-system", "operator")
    config = write_kubeconfig(tmp_path / "config", {each.name: each.api for each in pair}, tokens)
    both = "--contexts=east,west"
    west = pair[1]

    async def allowed():
        return (await peerd("ps", both, config=config, code=None)).exit_code == 0

    await west.until(allowed, 30, "the effect of the new role")
    mark = west.api.audit.mark()
    for words in (
        ("ps",),
        ("multicluster", "expose"),
        ("multicluster", "link"),
        ("multicluster", "unlink", "--yes"),
    ):
        await peerd(*words, both, config=config)
    requests = west.api.audit.requests("system:serviceaccount:istio-system:operator", mark)
    assert rbac.refused(requests) == []
    unused = {f"{each.verb} {each.resource}" for each in rbac.unused(rbac.grants_of([role]), requests)}
    # Some rights look unused here. The gateway's namespace already exists, so it is not created. No global
    # name disappears, so `unlink` lists no ServiceEntries. Kubernetes 1.35 checks the right to forward ports,
    # but does not log the check.
    assert unused <= {
        "create namespaces",
        "patch namespaces",
        "list serviceentries",
        "create pods/portforward",
    }


async def test_a_one_way_link_holds_although_the_other_cluster_links_back(pair, tmp_path):
    east, _ = pair
    config = write_kubeconfig(tmp_path / "config", {each.name: each.api for each in pair})

    async def run(*words, code=0):
        done = await peerd("multicluster", *words, config=config, code=code)
        return done.stdout + done.stderr

    await run("expose", "--contexts=east,west")
    said = await run("link", "--from=east", "--to=west", "--one-way")
    assert 'Namespace istio-system of cluster "east": importers linked clusters -> none\n' in said
    assert 'Namespace istio-system of cluster "west": linked-from now admits east\n' in said
    assert (
        "Namespace"
        not in (await run("link", "--from=east", "--to=west", "--one-way")).partition("already")[2]
    )

    # The command repeats the link's status, which a busy peerd may write after the command has given up.
    advice = re.compile(r"does not let cluster west import; its operator can add (\S+) to")
    link_back = "link", "--from=west", "--to=east", "--wait=1s"
    refusal = await until(lambda: run(*link_back, code=1), advice.search)
    (entry,) = set(advice.findall(refusal))
    annotate(east, IMPORTERS, entry)
    assert '"west" to "east": connected and in sync' in await run("link", "--from=west", "--to=east")

    annotate(east, IMPORTERS, "west?")
    assert "is not a cluster id" in await run("link", "--from=east", "--to=west", "--one-way", code=1)


async def test_the_right_to_call_follows_link_and_unlink(pair, tmp_path):
    east, west = pair
    config = write_kubeconfig(tmp_path / "config", {each.name: each.api for each in pair})

    async def run(*words):
        done = await peerd("multicluster", *words, config=config)
        return done.stdout + done.stderr

    def easts_link():
        return next(tree for tree in gateways(east) if tree["spec"]["gatewayClassName"] == "istio-remote")

    def refusal():
        return conditions(easts_link())[CONNECTED]["message"]

    await run("expose", "--contexts=east,west")
    await run("link", "--contexts=east,west")
    assert ISSUER.name in easts_link()["metadata"]["annotations"]
    connected = conditions(easts_link())[CONNECTED]
    said = await run("unlink", "--from=west", "--to=east", "--yes")
    assert '"west" may still call "east", because Gateway' in said
    assert 'cluster "west": linked-from now admits east' in said
    await asyncio.sleep(1)
    assert conditions(easts_link())[CONNECTED] == connected, "east's link has become a one-way link"

    assert "may still call" not in await run("unlink", "--cluster=east", "--contexts=west", "--yes")
    await until(refusal, lambda message: LINKED_FROM.name in message)
    card = tmp_path / "west.yaml"
    card.write_text((await peerd("multicluster", "card", "--context=west", config=config)).stdout)
    assert "no calls yet" in await run("link", "--context=east", f"--peer={card}")
    assert f"{LINKED_FROM}=east=" in await run("link", "--from=east", "--to=west", "--generate")
    assert "connected and in sync" in await run("link", "--from=east", "--to=west")

    annotate(west, IMPORTERS, "*")
    assert '"east" may still call "west"' in await run("unlink", "--from=east", "--to=west", "--yes")
