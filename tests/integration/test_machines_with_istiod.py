"""`peerd machine` in mode addon, with the manual's rights, and a machine's script on a real API server."""

import json
import shutil
from unittest.mock import AsyncMock

import pytest
import yaml

from peerd.kube.resources import WORKLOAD_ENTRY
from peerd.model.generated import FIELD_MANAGER
from peerd.model.mode import RunMode
from peerd.operate.clusters import open_clusters
from peerd.operate.errors import NotDoneError
from peerd.operate.machines import work
from peerd.operate.machines.objects import Machine, Port, objects_of
from tests.promises.samples import V0_9
from tests.support.builders.cards import overview
from tests.support.builders.kube_objects import SYSTEM, deployment, kube_object, pod
from tests.support.oracles import rbac
from tests.support.rigs.documented import blocks, cluster_role
from tests.support.rigs.machine_scripts import Scripts
from tests.support.waiting import eventually

LEGACY = {"name": "legacy", "address": "203.0.113.5", "account": "legacy", "ports": (Port("http", 80, 8080),)}


class East:
    """A cluster with the objects of an istiod. `words` has the output of the commands."""

    def __init__(self, api, cluster, folder):
        self.api, self.cluster, self.words = api, cluster, []
        self.scripts = Scripts(folder)
        self.scripts.tool("systemctl", 'echo "systemctl $*"')

    def put(self, *trees):
        for tree in trees:
            self.api.admin.apply(tree)

    def get(self, kind, name):
        return self.api.admin.get(kube_object(kind, name, "shop"))

    def publish_roots(self, namespace, roots):
        self.put(
            kube_object("ConfigMap", "istio-ca-root-cert", namespace, data={"root-cert.pem": roots}),
            kube_object("ConfigMap", "kube-root-ca.crt", namespace, data={"ca.crt": self.api.ca.read_text()}),
        )

    async def add(self, control_plane="192.0.2.9:15012", **fields):
        machine, folder = Machine("shop", **LEGACY | fields), self.scripts.folder
        folder = folder if machine.name == "legacy" else folder.with_name(machine.name)
        await work.add(self.cluster, machine, folder, self.words.append, control_plane=control_plane)

    async def renew(self):
        await work.renew(self.cluster, "shop", "legacy", self.scripts.folder, print, control_plane="a.test:1")

    def file(self, name):
        return (self.scripts.folder / name).read_text()

    def run_renewal(self):
        with (self.scripts.folder / "ztunnel.env").open("a") as settings:
            settings.write(f"API_SERVER={self.api.url}\n")
        return self.scripts.run("renew")


def istiod(**variables):
    env = [{"name": name, "value": value} for name, value in variables.items()]
    return deployment("istiod", {"name": "discovery", "image": "pilot", "env": env})


def system_settings(name, key, value):
    return kube_object("ConfigMap", name, SYSTEM, data={key: json.dumps(value)})


@pytest.fixture
async def east(api_server, tmp_path, certificates, monkeypatch):
    monkeypatch.setattr(work, "read_overview", AsyncMock(return_value=overview(mode=RunMode.ADDON)))
    api_server.admin.apply(kube_object("Namespace", SYSTEM))
    role = cluster_role("peerd-machine-operator")
    role["rules"] += cluster_role("peerd-operator")["rules"]
    api_server.admin.create(role)
    rbac.bind(api_server, "peerd-machine-operator", "operator")
    token = api_server.token(SYSTEM, "operator")
    attributes = {"verb": "list", "resource": "services"}
    wanted = {"user": f"system:serviceaccount:{SYSTEM}:operator", "resourceAttributes": attributes}
    path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    eventually(lambda: api_server.admin.request("POST", path, {"spec": wanted})["status"]["allowed"])
    async with open_clusters(str(api_server.kubeconfig(token)), ()) as (cluster,):
        east = East(api_server, cluster, tmp_path)
        east.put(istiod(), kube_object("Namespace", "shop"))
        for namespace in (SYSTEM, "shop"):
            east.publish_roots(namespace, (certificates / "root-cert.pem").read_text())
        yield east


async def test_a_machine_renews_its_token_and_its_roots_until_it_is_removed(east):
    east.put(istiod(TOKEN_AUDIENCES="mesh,other"))
    await east.add()
    assert "ISTIO_META_CLUSTER_ID=Kubernetes\n" in east.file("ztunnel.env")
    first, roots = east.file("token"), east.file("root-cert.pem")
    eventually(lambda: east.run_renewal().returncode == 0)
    assert east.file("token") != first
    review = {"spec": {"token": east.file("token"), "audiences": ["mesh"]}}
    answer = east.api.admin.request("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review)
    assert answer["status"]["user"]["username"] == "system:serviceaccount:shop:legacy"
    assert not east.run_renewal().stdout

    east.publish_roots("shop", roots + east.api.ca.read_text())
    assert "systemctl try-restart ztunnel.service" in east.run_renewal().stdout
    east.publish_roots("shop", "")
    assert "gives no root-cert.pem" in east.run_renewal().stderr
    assert east.file("root-cert.pem") == roots + east.api.ca.read_text()

    await work.remove(east.cluster, "shop", "legacy", east.words.append)
    eventually(lambda: "gives no token" in east.run_renewal().stderr)
    assert east.file("token").count(".") == 2
    assert {path.stat().st_mode & 0o777 for path in east.scripts.folder.iterdir()} == {0o600}


async def test_a_machine_of_0_9_0_keeps_renewing_its_token_with_its_own_script(east):
    east.put(*json.loads((V0_9 / "machine-objects.json").read_text()))
    await east.renew()
    await east.add()
    credentials = shutil.ignore_patterns("token", "token-request.json", "*.pem")
    shutil.copytree(V0_9 / "machine", east.scripts.folder, ignore=credentials, dirs_exist_ok=True)
    first = east.file("token")
    eventually(lambda: east.run_renewal().returncode == 0)
    assert east.file("token") != first


async def test_a_machine_gets_no_token_of_another_account(east):
    await east.add()
    await east.add(name="other", account="other", address="203.0.113.6")
    (east.scripts.folder / "ztunnel.env").write_text(east.file("ztunnel.env") + "SERVICE_ACCOUNT=other\n")
    assert "status 403" in east.run_renewal().stderr


async def test_remove_prints_the_guides_policies(east):
    await east.add()
    await work.remove(east.cluster, "shop", "legacy", east.words.append)
    assert east.get("Service", "legacy") is None
    output = "\n".join(east.words)
    printed = list(yaml.safe_load_all(output[output.index("apiVersion") :]))
    (shown,) = (text for language, text in blocks("docs/optional/machines.md") if language == "yaml")
    assert printed == list(yaml.safe_load_all(shown))


@pytest.mark.parametrize(
    ("fields", "trees", "why"),
    [
        ({"network": "vm-net"}, [], "istiod hides the WorkloadEntries of other networks"),
        ({"name": "1st"}, [], "begin the name with a letter"),
        ({"control_plane": ""}, [], "make a private one"),
        ({}, [istiod(PILOT_ENABLE_K8S_SELECT_WORKLOAD_ENTRIES="false")], "lets no Service select a machine"),
        (
            {},
            [system_settings("istio", "mesh", {"discoverySelectors": [{"matchLabels": {"a": "b"}}]})],
            "leave it out",
        ),
        (
            {},
            [system_settings("istio-sidecar-injector", "values", {"global": {"caAddress": "ca:443"}})],
            "the CA at ca:443",
        ),
    ],
)
async def test_a_machine_that_could_not_work_is_refused_before_any_write(east, fields, trees, why):
    east.put(*trees)
    with pytest.raises(NotDoneError, match=why):
        await east.add(**fields)
    assert not east.words


async def test_a_machine_of_another_mode_must_be_added_again(east):
    async with open_clusters(str(east.api.kubeconfig()), ()) as (admin,):
        for resource, tree in objects_of(Machine("shop", **LEGACY), "cluster.local", (SYSTEM, "peerd")):
            await admin.client.apply(resource, tree, manager="before")
    with pytest.raises(NotDoneError, match="run `peerd machine add` again"):
        await east.renew()
    await east.add(network="east-net")
    await east.renew()
    assert east.get("ServiceEntry", "legacy") is None
    assert east.get("Service", "legacy")["spec"]["ports"][0]["targetPort"] == 8080
    assert "network" not in east.get("WorkloadEntry", "legacy-machine")["spec"]


async def test_the_entry_of_a_peers_endpoint_is_no_machine(east):
    await east.add()
    labels, spec = {"peerd.io/machine": "legacy"}, {"address": "192.0.2.7", "serviceAccount": "remote"}
    remote = kube_object("WorkloadEntry", "autogen.west", "shop", labels=labels, spec=spec)
    await east.cluster.client.apply(WORKLOAD_ENTRY, remote, manager=FIELD_MANAGER)
    assert (await work.table(east.cluster))[1:] == [
        ["shop/legacy", "203.0.113.5", "east-net", "legacy", "no"]
    ]
    await east.renew()
    assert "INSTANCE_IP=203.0.113.5\n" in east.file("ztunnel.env")


@pytest.mark.parametrize("account", ["web", "default"])
async def test_an_account_that_pods_may_use_gets_a_warning_before_any_write(east, account):
    east.put(kube_object("ServiceAccount", "web", "shop"))
    _, notes = await work.generate(east.cluster, Machine("shop", **LEGACY | {"account": account}))
    await east.add(account=account)
    assert f"the Pods of ServiceAccount shop/{account} gain" in east.words[0]
    assert "will not revoke its tokens" in east.words[1]
    assert east.words[0] in notes


async def test_a_machines_account_gets_that_warning_only_once_a_pod_uses_it(east):
    east.api.admin.create(pod("web", "web", "10.1.0.1"))
    await east.add()
    await east.add(name="second", address="203.0.113.6")
    assert "Warning" not in "".join(east.words)
    east.api.admin.create(pod("legacy", "legacy", "10.1.0.2"))
    await east.add()
    assert "the Pods of ServiceAccount shop/legacy gain" in "".join(east.words)
