"""`peerd machine`: the objects of a machine, and how the machine finds its control plane."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import yaml

from peerd.model import balancers
from peerd.model.address import Workload
from peerd.model.mesh import Settings
from peerd.operate.errors import NotDoneError
from peerd.operate.machines import load_balancer, work
from peerd.operate.machines.folder import Access, files_of
from peerd.operate.machines.objects import Machine, Port, objects_of, read_machine
from tests.support.builders.cards import overview
from tests.support.builders.kube_objects import deployment, kube_object
from tests.support.rigs.derived import derive
from tests.support.rigs.machine_scripts import Scripts
from tests.support.wording import raises_saying

PORTS = (Port("http-web", 80, 8080), Port("tcp-9", 9, 9))


def machine_objects(network=""):
    machine = Machine("shop", "legacy", "203.0.113.5", "legacy", network, PORTS)
    return {kind.kind: tree for kind, tree in objects_of(machine, "cluster.local", ("istio-system", "peerd"))}


def test_peerd_may_renew_the_token_of_this_account_only():
    (rule,) = machine_objects()["Role"]["rules"]
    assert (rule["resources"], rule["resourceNames"], rule["verbs"]) == (
        ["serviceaccounts/token"],
        ["legacy"],
        ["create"],
    )


def test_on_another_network_the_service_has_an_endpoint_of_its_own():
    """Pods reach the machine directly, although the machine itself calls through gateways."""
    near, far = machine_objects()["ServiceEntry"]["spec"], machine_objects("vm-net")["ServiceEntry"]["spec"]
    assert near["workloadSelector"] == {"labels": {"peerd.io/machine": "legacy"}}
    assert far["endpoints"] == [{"address": "203.0.113.5", "serviceAccount": "legacy"}]
    assert [port["protocol"] for port in near["ports"]] == ["HTTP", "TCP"]


def test_a_folder_can_be_written_again_from_the_workload_entry():
    machine = read_machine(machine_objects("vm-net")["WorkloadEntry"])
    assert (str(machine), machine.address, machine.account, machine.network) == (
        *("shop/legacy", "203.0.113.5", "legacy", "vm-net"),
    )
    assert [port.target for port in machine.ports] == [8080, 9]


@pytest.mark.parametrize("network", ["", "vm-net"])
def test_exactly_one_workload_matches_the_machines_ztunnel(network):
    """ztunnel finds its workload by namespace, name and account. Two matches might differ in network."""
    machine = Machine("shop", "legacy", "203.0.113.5", "legacy", network, PORTS)
    kinds = {"WorkloadEntry", "ServiceEntry"}
    trees = [
        {"apiVersion": kind.api_version, "kind": kind.kind, **tree}
        for kind, tree in objects_of(machine, "cluster.local", ("istio-system", "peerd"))
        if kind.kind in kinds
    ]
    records = derive(yaml.safe_dump_all(trees), settings=Settings(network="east-net")).parts["addresses"]
    overview = SimpleNamespace(
        system_namespace="istio-system", cluster="east", network="east-net", cluster_domain="cluster.local"
    )
    environment = files_of(machine, overview, Access("203.0.113.9:443", "", ""))["ztunnel.env"]
    settings = dict(line.split("=", 1) for line in environment.splitlines())
    (own,) = [
        each
        for each in records.values()
        if isinstance(each, Workload)
        and f"{each.namespace}/{each.name}/{each.service_account}" == settings["PROXY_WORKLOAD_INFO"]
    ]
    assert own.network == settings["NETWORK"]


@pytest.mark.parametrize(
    "line", ["nameserver 192.0.2.53", "nameserver\t192.0.2.53 ", "nameserver   192.0.2.53 # office"]
)
def test_dns_queries_go_through_ztunnel(tmp_path, line):
    """/etc/resolv.conf may have tabs and comments, which resolvers accept."""
    scripts, settings = Scripts(tmp_path), tmp_path / "resolv.conf"
    settings.write_text(f"# nameserver 192.0.2.1\nnameserver 2001:db8::1\n{line}\n")
    script = scripts.folder / "redirect"
    script.write_text(script.read_text().replace("/etc/resolv.conf", str(settings)))
    scripts.tool("curl", "exit 0")
    scripts.tool("iptables", 'echo "$*"; [ "$4" != -D ]')
    rules = [line.split() for line in scripts.run("redirect", "on").stdout.splitlines()]
    targets = [(rule[6], rule[8]) for rule in rules if "--dport" in rule]
    assert targets == [("192.0.2.53", "udp"), ("192.0.2.53", "tcp")]


@pytest.mark.parametrize(
    ("headers", "body", "token", "error"),
    [
        ("HTTP/2 200\n\ngrpc-status: 0", "12345second", "second", ""),
        ("HTTP/2 502", "<html>Bad Gateway</html>", "first", "HTTP/2 502"),
        ("HTTP/2 200\ngrpc-status: 14\ngrpc-message: try again", "", "first", "try again"),
        ("HTTP/2 200\n\ngrpc-status: 13\ngrpc-message: broken", "12345sec", "first", "broken"),
    ],
)
def test_only_a_new_token_replaces_the_present_one(tmp_path, headers, body, token, error):
    """Without its token, the machine cannot reconnect. Only root may read the folder's files."""
    scripts = Scripts(tmp_path)
    scripts.tool("curl", f"cat > /dev/null; printf '{headers}\n' > answer; printf '{body}' > body")
    done = scripts.run("renew")
    assert (scripts.folder / "token").read_text() == token
    assert (done.returncode == 0, error in done.stderr) == (not error, True)
    assert {path.stat().st_mode & 0o777 for path in scripts.folder.iterdir()} == {0o600}
    assert not (scripts.folder / "header").exists()


PEERD = {"app.kubernetes.io/name": "peerd"}


@pytest.mark.parametrize(
    ("selector", "target", "ingress", "expected"),
    [
        (PEERD, "xds", [{"ip": "203.0.113.8"}], "203.0.113.8:443"),
        (PEERD, 15012, [{"hostname": "lb.example.com"}], "lb.example.com:443"),
        (PEERD, "xds", [], "expose service peerd-xds "),
        (PEERD, "peers", [{"ip": "203.0.113.8"}], "expose service istiod "),
        ({"app": "other"}, "xds", [{"ip": "203.0.113.8"}], "expose service istiod "),
    ],
)
async def test_a_load_balancer_for_the_ztunnel_port_is_found(
    monkeypatch, selector, target, ingress, expected
):
    spec = {"selector": selector, "ports": [{"port": 443, "targetPort": target}]}
    service = {
        "metadata": {"name": "peerd-xds"},
        "spec": spec,
        "status": {"loadBalancer": {"ingress": ingress}},
    }

    async def listed(*_):
        return [service]

    async def replicas(_):
        return [SimpleNamespace(tree={"metadata": {"labels": PEERD | {"app": "istiod"}}})]

    monkeypatch.setattr(load_balancer, "find_replicas", replicas)
    cluster = SimpleNamespace(client=SimpleNamespace(list=listed), context="east", option="--context east")
    if "expose" not in expected:
        assert await load_balancer.of_peerd(cluster, "istio-system") == expected
    else:
        with pytest.raises(NotDoneError, match=f"kubectl --context east {expected}"):
            await load_balancer.of_peerd(cluster, "istio-system")


async def test_a_cluster_with_an_external_ca_takes_no_machine(monkeypatch):
    monkeypatch.setattr(work, "read_overview", AsyncMock(return_value=overview(ca_address="ca:443")))
    with raises_saying(NotDoneError, "machine.external-ca", "ca:443"):
        await work.plan(SimpleNamespace(context="east"), None)


@pytest.mark.parametrize(
    ("ingress", "annotations", "is_warned"),
    [
        ({"ip": "10.0.0.8"}, {}, False),
        ({"ip": "34.0.0.8"}, balancers.INTERNAL, True),
        ({"hostname": "lb.example.com"}, balancers.INTERNAL, False),
        ({"hostname": "lb.example.com"}, {}, True),
    ],
)
async def test_a_load_balancer_that_may_make_istiod_public_gets_a_warning(ingress, annotations, is_warned):
    spec = {"selector": {"app": "istiod"}, "ports": [{"port": 443, "targetPort": 15012}]}
    service = kube_object("Service", "machines", "istio-system", annotations=annotations, spec=spec)
    service["status"] = {"loadBalancer": {"ingress": [ingress]}}
    cluster = SimpleNamespace(client=SimpleNamespace(list=AsyncMock(return_value=[service])))
    istio, words = SimpleNamespace(namespace="istio-system", istiods=[deployment("istiod", {})]), []
    (host,) = ingress.values()
    assert await load_balancer.of_istiod(cluster, istio, words.append) == f"{host}:443"
    assert bool(words) is is_warned
