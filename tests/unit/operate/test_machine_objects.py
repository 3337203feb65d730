"""How `peerd machine` treats existing objects that belong to other machines, people or tools."""

from types import SimpleNamespace

import pytest

from peerd.kube.client import KubeClient
from peerd.model.generated import FIELD_MANAGER
from peerd.model.mode import RunMode
from peerd.operate.errors import NotDoneError
from peerd.operate.machines import work
from peerd.operate.machines.objects import Machine, Port
from tests.support.fakes.fake_apiserver import kinds
from tests.support.fakes.fake_apiserver.storage import Definition
from tests.support.wording import raises_saying

PORTS = (Port("http", 80, 8080),)


class Operator:
    """Adds and removes machines of a cluster; `words` has the output of the commands."""

    def __init__(self, folder):
        self.server = kinds.cluster()
        for plural, kind in (("roles", "Role"), ("rolebindings", "RoleBinding")):
            self.server.define(Definition("rbac.authorization.k8s.io", "v1", plural, kind))
        roots = {"name": "istio-ca-root-cert", "namespace": "istio-system"}
        self.put("v1", "ConfigMap", roots, data={"root-cert.pem": "PEM"})
        self.server.put(kinds.namespace("shop"))
        self.cluster = SimpleNamespace(
            client=KubeClient(self.server.transport()), context="east", option="--context east"
        )
        self.folder = folder
        self.words = []
        self._addresses = {}

    def put(self, version, kind, metadata, **rest):
        self.server.put({"apiVersion": version, "kind": kind, "metadata": metadata, **rest})

    async def add(self, name, folder="", **fields):
        address = self._addresses.setdefault(name, f"203.0.113.{5 + 10 * len(self._addresses)}")
        given = {"namespace": "shop", "address": address, "account": name, "ports": PORTS} | fields
        machine = Machine(name=name, **given)
        await work.add(
            self.cluster,
            machine,
            self.folder / (folder or name),
            self.words.append,
            control_plane="192.0.2.9:443",
        )

    async def remove(self, name):
        await work.remove(self.cluster, "shop", name, self.words.append)

    def names(self, kind):
        return {name for namespace, name in self.server.objects(kind) if namespace == "shop"}

    def labels(self):
        return self.server.objects("Namespace")["", "shop"]["metadata"].get("labels") or {}


@pytest.fixture
def operator(tmp_path, monkeypatch):
    async def overview(_cluster):
        return SimpleNamespace(
            mode=RunMode.STANDALONE,
            ca_address="",
            system_namespace="istio-system",
            cluster="east",
            network="east-net",
            cluster_domain="cluster.local",
            token_audience="istio-ca",
        )

    async def replicas(_cluster):
        return [SimpleNamespace(namespace="istio-system", tree={"spec": {"serviceAccountName": "peerd"}})]

    async def token(*_words, **_options):
        return "token"

    monkeypatch.setattr(work, "read_overview", overview)
    monkeypatch.setattr(work, "find_replicas", replicas)
    monkeypatch.setattr(work, "request_token", token)
    return Operator(tmp_path)


async def test_nothing_is_left_of_the_last_machine(operator):
    await operator.add("legacy")
    assert operator.labels() == {"peerd.io/machines": "true"}
    await operator.remove("legacy")
    for kind in ("ServiceEntry", "WorkloadEntry", "RoleBinding", "Role", "ServiceAccount"):
        assert not operator.names(kind)
    assert not operator.labels()


async def test_removing_a_machine_keeps_objects_that_others_need(operator):
    await operator.add("one", account="vm")
    await operator.add("two", account="vm")
    await operator.remove("one")
    assert operator.names("ServiceAccount") == {"vm"}
    assert "ServiceAccount shop/vm stays: another WorkloadEntry names it" in operator.words
    by_hand = "networking.istio.io/v1", "WorkloadEntry", {"name": "by-hand", "namespace": "shop"}
    operator.put(*by_hand, spec={"address": "203.0.113.7", "serviceAccount": "old"})
    await operator.remove("two")
    assert operator.labels() == {"peerd.io/machines": "true"}
    operator.put(*by_hand, spec={"address": "203.0.113.7"})
    remote = {"address": "203.0.113.8", "serviceAccount": "reviews"}  # like a generated endpoint of a peer
    tree = {"apiVersion": by_hand[0], "kind": by_hand[1], "metadata": {"name": "remote", "namespace": "shop"}}
    operator.server.put({**tree, "spec": remote}, manager=FIELD_MANAGER)
    await operator.add("two")
    await operator.remove("two")
    assert not operator.labels()


async def test_the_clusters_own_network_may_be_named(operator):
    """It is treated like no network at all. Otherwise two workloads would have the same address."""
    await operator.add("legacy", network="east-net")
    assert "network" not in operator.server.objects("WorkloadEntry")["shop", "legacy-machine"]["spec"]
    assert "endpoints" not in operator.server.objects("ServiceEntry")["shop", "legacy"]["spec"]


async def test_without_ports_there_is_no_service_any_more(operator):
    """Otherwise Pods would call the machine's old address."""
    await operator.add("legacy")
    await operator.add("legacy", address="203.0.113.6", ports=())
    assert not operator.names("ServiceEntry")
    assert operator.words.count("ServiceEntry shop/legacy deleted") == 1


@pytest.mark.parametrize(("version", "kind"), [("networking.istio.io/v1", "ServiceEntry"), ("v1", "Service")])
async def test_an_object_of_somebody_else_is_neither_changed_nor_hidden(operator, version, kind):
    operator.put(version, kind, {"name": "legacy", "namespace": "shop"}, spec={"ports": []})
    with pytest.raises(NotDoneError, match=f"^{kind} shop/legacy exists, .*another name"):
        await operator.add("legacy")
    assert operator.server.objects(kind)["shop", "legacy"]["spec"] == {"ports": []}
    assert not operator.names("ServiceAccount")


async def test_an_object_of_a_deployment_tool_is_deleted_there(operator):
    """Otherwise the tool would recreate the object, and the machine would get its access back."""
    await operator.add("legacy")
    labels = {"peerd.io/machine": "legacy", "argocd.argoproj.io/instance": "shop"}
    operator.put("v1", "ServiceAccount", {"name": "legacy", "namespace": "shop", "labels": labels})
    with pytest.raises(NotDoneError, match=r"belongs to Argo CD \(shop\); delete it there"):
        await operator.remove("legacy")
    assert operator.names("WorkloadEntry")


async def test_the_folder_of_a_machine_in_another_namespace_is_not_overwritten(operator):
    await operator.add("legacy")
    before = (operator.folder / "legacy" / "ztunnel.env").read_text()
    with raises_saying(NotDoneError, "machine.other-folder", "shop/legacy"):
        await operator.add("legacy", namespace="bank")
    assert (operator.folder / "legacy" / "ztunnel.env").read_text() == before
    assert not operator.server.objects("Namespace").get(("", "bank"))


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("serviceAccount", "legacy\nLD_PRELOAD=/tmp/x"),
        ("network", "a b"),
        ("address", "db.example.com"),
        ("address", "203.0.113.5\nPACKET_MARK=1"),
    ],
)
async def test_malformed_values_of_settings_are_refused(operator, field, value):
    """The right to write a WorkloadEntry must not give control over programs that run as root."""
    await operator.add("legacy")
    entry = operator.server.objects("WorkloadEntry")["shop", "legacy-machine"]
    spec = {**entry["spec"], field: value}
    operator.put("networking.istio.io/v1", "WorkloadEntry", entry["metadata"], spec=spec)
    with pytest.raises(NotDoneError, match=rf"WorkloadEntry shop/legacy-machine: spec\.{field} "):
        await work.renew(
            operator.cluster, "shop", "legacy", operator.folder / "new", print, control_plane="192.0.2.9:443"
        )
    assert not (operator.folder / "new").exists()


async def test_generated_manifests_hold_only_what_is_the_machines_alone(operator):
    """Whoever deletes them must not delete a Namespace, or an account that Pods use."""

    async def generated(namespace, account):
        machine = Machine(namespace, "legacy", "203.0.113.5", account)
        trees, notes = await work.generate(operator.cluster, machine)
        return [tree["kind"] for tree in trees], "\n".join(notes)

    own = ["ServiceAccount", "Role", "RoleBinding", "WorkloadEntry"]
    printed, notes = await generated("new", "legacy")
    assert printed == own
    assert (
        "create namespace new\n  kubectl --context east label namespace new peerd.io/machines=true" in notes
    )
    assert (await generated("new", "default"))[0] == own[1:]
    operator.put("v1", "ServiceAccount", {"name": "web", "namespace": "shop"})
    assert (await generated("shop", "web"))[0] == own[1:]
    before = await generated("shop", "legacy")
    await operator.add("legacy")
    assert await generated("shop", "legacy") == before
    operator.put("networking.istio.io/v1", "WorkloadEntry", {"name": "legacy-machine", "namespace": "shop"})
    with raises_saying(NotDoneError, "machine.not-its-own"):
        await generated("shop", "legacy")


async def test_two_machines_cannot_have_one_address(operator):
    await operator.add("one", address="192.0.2.1")
    await operator.add("one", address="192.0.2.1")
    for fields in ({"ports": ()}, {"namespace": "sales"}, {"network": "vm-net"}):
        with raises_saying(NotDoneError, "machine.address-taken", "shop/one"):
            await operator.add("two", address="192.0.2.1", **fields)
    await operator.add("caller", address="192.0.2.1", network="vm-net", ports=())
