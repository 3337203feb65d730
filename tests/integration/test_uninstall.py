"""`peerd uninstall` on a real API server, under exactly the rights that the chart gives it."""

import pytest

from peerd.inventories.entries import manifest_of, marked
from peerd.kube.client import KubeClient
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL
from peerd.model.kube.istio import WorkloadEntry, WorkloadEntrySpec
from peerd.model.kube.meta import ObjectMeta
from peerd.operate.uninstall import StillRunningError, Uninstall
from tests.support.builders.cas import revocations
from tests.support.builders.kube_objects import SYSTEM, condition, deployment, kube_object, namespace
from tests.support.helm import template
from tests.support.oracles import rbac
from tests.support.rigs.gateway_objects import a_gateway
from tests.support.rigs.kube_read import connect
from tests.support.rigs.operated import peerd

LABELS = {GENERATED_LABEL: GENERATED_VALUE}
KEPT = ("istio-ca-secret", "istio-ca-root-cert", "istio-ca-crl")
"""Without --purge, an uninstall keeps these objects and the CRDs."""
OUTSIDE = {
    "hosts": ["api.example.com"],
    "ports": [{"number": 443, "name": "tls", "protocol": "TLS"}],
    "resolution": "DNS",
}
_NOISE = ("managedFields", "resourceVersion", "generation")


def entry(name, **metadata):
    spec = {"hosts": [f"{name}.shop.mesh.internal"], "ports": [{"number": 80, "name": "http"}]}
    return kube_object("ServiceEntry", name, "shop", **metadata, spec=spec)


def control_plane(name, replicas):
    labels = {"app.kubernetes.io/name": "peerd", "app.kubernetes.io/instance": name}
    return deployment(name, {"name": "peerd", "image": "peerd"}, labels=labels, replicas=replicas)


def everything(server):
    """Return all objects except Events. Omit the fields that change with every write."""
    by_path = {}
    for path, tree in server.admin.everything():
        if tree.get("kind") == "Event" or "/events/" in path or "/leases/apiserver-" in path:
            continue
        tree["metadata"] = {key: value for key, value in tree["metadata"].items() if key not in _NOISE}
        by_path[path] = tree
    return by_path


@pytest.fixture
def cluster(api_server):
    """A user's cluster before peerd is installed."""
    admin = api_server.admin
    for name in (SYSTEM, "shop"):
        admin.create(namespace(name))
    admin.apply(entry("theirs"), manager="kubectl")
    # A user's copy of a generated object belongs to the user, even with our label.
    admin.apply(entry("copied", labels=LABELS), manager="kubectl")
    ports = {"ports": [{"name": "http", "port": 80}]}
    admin.apply(kube_object("Service", "cart", "shop", spec=ports), manager="kubectl")
    export = kube_object("ServiceExport", "cart", "shop")
    admin.apply(export, manager="kubectl")
    listener = {"name": "xds-tls", "port": 15012, "protocol": "TLS", "tls": {"mode": "Passthrough"}}
    gateway = kube_object(
        "Gateway", "peer", SYSTEM, spec={"gatewayClassName": "istio-remote", "listeners": [listener]}
    )
    admin.apply(gateway, manager="kubectl")
    remote = kube_object("GatewayClass", "istio-remote")
    admin.apply({**remote, "spec": {"controllerName": "istio.io/unmanaged-gateway"}}, manager="istiod")
    # Objects of other programs, with names like ours.
    admin.apply(lease("peerd-backup"), manager="backup")
    admin.apply(kube_object("ConfigMap", "istio-ca-root-cert", "default", data={"a": "b"}), manager="istiod")
    admin.apply(kube_object("Secret", "istio-ca-secret", "shop", data={"a": "Yg=="}), manager="kubectl")
    theirs = [condition("Accepted"), condition("Programmed", "False")]
    for each in (gateway, export):
        apply_status(admin, each, {"conditions": theirs}, "istiod")
    return api_server


def apply_status(admin, tree, status, manager):
    path = f"{admin.path(tree)}/status?fieldManager={manager}&force=true"
    body = {**tree, "spec": None, "status": status}
    admin.request("PATCH", path, body, "application/apply-patch+yaml")


def peerd_writes(server):
    """The objects that peerd creates in a cluster, except those in `peerd_keeps`."""
    admin = server.admin
    for name in ("autogen.shop.cart", "autogen.shop.gone"):
        admin.apply(entry(name, labels=LABELS), manager=FIELD_MANAGER)
    endpoints = kube_object("WorkloadEntry", "autogen.west.shop.cart.0a", "shop")
    endpoints["metadata"]["labels"] = LABELS
    admin.apply({**endpoints, "spec": {"network": "west-net", "weight": 2}}, manager=FIELD_MANAGER)
    instance = WorkloadEntry(ObjectMeta("i-1", "shop"), WorkloadEntrySpec("10.0.0.1"))
    admin.create(kube_object("WorkloadEntry", "i-1") | manifest_of(marked(instance, "vms")))
    imported = kube_object("ServiceImport", "cart", "shop", labels=LABELS)
    spec = {"type": "ClusterSetIP", "ports": [{"port": 80}]}
    admin.apply({**imported, "spec": spec}, manager=FIELD_MANAGER)
    link = kube_object("Gateway", "istio-remote-peer-north", SYSTEM)
    link["metadata"]["labels"] = LABELS
    listener = {"name": "xds-tls", "port": 15012, "protocol": "TLS", "tls": {"mode": "Passthrough"}}
    spec = {"gatewayClassName": "istio-remote", "listeners": [listener]}
    admin.apply({**link, "spec": spec}, manager=FIELD_MANAGER)
    for each in running("istio-eastwest"):
        each["metadata"]["labels"] = LABELS
        admin.apply(each, manager=FIELD_MANAGER)
    connected = {"conditions": [condition("gloo.solo.io/PeerConnected")]}
    recorded = {"addresses": [{"host": "theirs.shop.mesh.internal", "value": "240.240.0.1"}]}
    for each, status in (
        (kube_object("Gateway", "peer", SYSTEM), connected),
        (kube_object("GatewayClass", "istio-remote"), connected),
        (kube_object("Service", "cart", "shop"), connected),
        (kube_object("ServiceExport", "cart", "shop"), connected),
        (entry("theirs"), recorded),
        (entry("copied"), recorded),
    ):
        apply_status(admin, each, status, FIELD_MANAGER)
    for name in ("peerd-imports", "peerd-issuers", "peerd-defaults"):
        admin.apply(kube_object("ConfigMap", name, SYSTEM, labels=LABELS), manager=FIELD_MANAGER)
    mirrors = kube_object("Secret", "peerd-mirrors", SYSTEM, labels={"peerd.io/mirrors": "true"})
    admin.apply(mirrors, manager=FIELD_MANAGER)
    admin.apply(lease("peerd-canary"), manager=FIELD_MANAGER)


def running(name):
    """The objects that run a Gateway, with only the required fields."""
    budget = {"selector": {"matchLabels": {"app": name}}, "maxUnavailable": 1}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    yield kube_object("ServiceAccount", name, SYSTEM)
    yield kube_object("Service", name, SYSTEM, spec={"ports": [{"port": 15008}]})
    yield deployment(name, {"name": "envoy", "image": "envoy"})
    yield kube_object("PodDisruptionBudget", name, SYSTEM, spec=budget)
    yield kube_object(
        "HorizontalPodAutoscaler", name, SYSTEM, spec={"scaleTargetRef": target, "maxReplicas": 2}
    )


def lease(name):
    return kube_object("Lease", name, SYSTEM, spec={"holderIdentity": "a"})


def peerd_keeps(server):
    """The objects that only --purge deletes."""
    server.admin.apply(
        kube_object("Secret", "istio-ca-secret", SYSTEM, data={"ca-key.pem": "a2V5"}), manager=FIELD_MANAGER
    )
    for where in (SYSTEM, "shop"):
        for name in KEPT[1:]:
            config_map = kube_object("ConfigMap", name, where, data={"root-cert.pem": "x"})
            server.admin.apply(config_map, manager=FIELD_MANAGER)


def hook_account(server, *, purge):
    """A kubeconfig with the rights of the chart's hook, and no more."""
    values = {"mode": "addon", "uninstall": {"purge": purge}}
    trees = template("peerd", values, "--show-only", "templates/uninstall.yaml", namespace=SYSTEM)
    assert [each["kind"] for each in trees] == ["ServiceAccount", "ClusterRole", "ClusterRoleBinding", "Job"]
    for each in trees[:3]:
        server.admin.create(each)
    token = server.token(SYSTEM, trees[0]["metadata"]["name"])
    arguments = trees[3]["spec"]["template"]["spec"]["containers"][0]["args"]
    return trees[:3], server.kubeconfig(token, name="uninstall"), arguments


async def peerd_uninstall(kubeconfig, arguments, extra=()):
    done = await peerd(*arguments, f"--kubeconfig={kubeconfig}", *extra, config="", code=None)
    return done.exit_code, done.output


@pytest.mark.parametrize("purge", [False, True])
async def test_an_uninstall_leaves_the_cluster_as_it_was(cluster, purge):
    """Without --purge, only Events, the CA and the roots remain. The hook needs each of its rights."""
    cluster.admin.create(control_plane("peerd", 0))
    before = everything(cluster)
    peerd_keeps(cluster)
    kept = everything(cluster)
    assert len(kept) == len(before) + 5, "peerd keeps a Secret, and two ConfigMaps in each of two namespaces"
    peerd_writes(cluster)
    hook, kubeconfig, arguments = hook_account(cluster, purge=purge)
    mark = cluster.audit.mark()
    code, output = await peerd_uninstall(kubeconfig, arguments)
    assert code == 0, output
    assert "deleted ServiceEntry/shop/autogen.shop.gone" in output
    assert "cleared Gateway/istio-system/peer (status)" in output
    assert "cleared ServiceEntry/shop/theirs (status)" in output
    user = f"system:serviceaccount:{SYSTEM}:{hook[0]['metadata']['name']}"
    requests = cluster.audit.requests(user, since=mark)
    assert rbac.refused(requests) == []
    # Another test covers stopping the control plane's Pods.
    stopping = {"pods", "deployments/scale"}
    grants = [each for each in rbac.grants_of(hook) if each.resource not in stopping]
    assert [str(each) for each in rbac.unused(grants, requests)] == []
    for each in hook:
        cluster.admin.delete(each)
    assert everything(cluster) == (before if purge else kept)
    again, output = await peerd_uninstall(cluster.kubeconfig(), arguments)
    assert (again, output) == (0, ""), "a second uninstall has nothing to do"


def _kept(tree):
    return tree["metadata"]["name"] in KEPT


async def test_the_control_plane_is_stopped_first(cluster):
    """Nothing is removed while the control plane's Pods run, because they would recreate the objects."""
    peerd_writes(cluster)
    cluster.admin.create(control_plane("peerd", 2))
    labels = {"app.kubernetes.io/name": "peerd", "app.kubernetes.io/instance": "peerd"}
    containers = {"containers": [{"name": "peerd", "image": "peerd"}]}
    pod = cluster.admin.create(kube_object("Pod", "peerd-1", SYSTEM, labels=labels, spec=containers))
    _, kubeconfig, arguments = hook_account(cluster, purge=False)
    code, output = await peerd_uninstall(kubeconfig, arguments, ["--patience=1"])
    assert code == 2
    assert "Pods of Deployment/istio-system/peerd still run" in output
    assert cluster.admin.get(entry("autogen.shop.cart")) is not None
    assert cluster.admin.get(control_plane("peerd", 0))["spec"]["replicas"] == 0
    cluster.admin.delete(pod)
    code, output = await peerd_uninstall(kubeconfig, arguments)
    assert code == 0, output
    assert cluster.admin.get(entry("autogen.shop.cart")) is None


async def test_generated_objects_stay_while_another_revision_runs(cluster):
    peerd_writes(cluster)
    cluster.admin.create(control_plane("peerd", 1))
    cluster.admin.create(control_plane("peerd-canary", 1))
    _, kubeconfig, _ = hook_account(cluster, purge=False)
    transport, lines = await connect(kubeconfig), []
    with pytest.raises(StillRunningError, match="Deployment/istio-system/peerd is another peerd"):
        await Uninstall(KubeClient(transport), SYSTEM, lines.append).run(
            "peerd-canary", purge=False, patience=1
        )
    await transport.close()
    assert lines == []
    assert cluster.admin.get(entry("autogen.shop.cart")) is not None


@pytest.mark.parametrize(
    "words", ["", "--yes --purge", "--system-namespace=shop", "--system-namespace=shop --deployment=peerd"]
)
async def test_nothing_goes_while_a_peerd_runs_that_is_not_named(cluster, words):
    peerd_writes(cluster)
    for tree in template("peerd", {"mode": "addon"}, namespace=SYSTEM):
        if tree["kind"] in {"Deployment", "ClusterRoleBinding"}:
            cluster.admin.create(tree)
    before = everything(cluster)
    code, output = await peerd_uninstall(cluster.kubeconfig(), ["uninstall", *words.split()])
    assert (code, "`peerd leave`" in output, everything(cluster)) == (2, True, before)


async def test_the_plan_names_the_load_balancer_and_stops_if_nobody_answers(cluster):
    spec = {"type": "LoadBalancer", "ports": [{"port": 15008}]}
    service = kube_object("Service", "edge", SYSTEM, labels=LABELS, spec=spec)
    cluster.admin.apply(service, manager=FIELD_MANAGER)
    cluster.admin.create(control_plane("peerd", 1))
    before, words = everything(cluster), ["uninstall", "--deployment=peerd"]
    code, output = await peerd_uninstall(cluster.kubeconfig(), words)
    assert (code, "istio-system/edge and its load balancer" in output, everything(cluster)) == (
        1,
        True,
        before,
    )
    await peerd_uninstall(cluster.kubeconfig(), [*words, "--yes"])
    assert cluster.admin.get(service) is None


async def test_a_missing_right_is_named_in_the_error(cluster):
    cluster.admin.create(kube_object("ServiceAccount", "nobody", SYSTEM))
    kubeconfig = cluster.kubeconfig(cluster.token(SYSTEM, "nobody"), name="nobody")
    code, output = await peerd_uninstall(kubeconfig, ["uninstall"])
    assert code == 2
    assert output.count("\n") == 1
    assert "cannot list resource" in output


@pytest.fixture
async def clusters(two_api_servers, mesh):
    """Two linked clusters with a global service in each, not started."""
    files = {"ca-crl.pem": revocations(mesh.issuer)}
    pair = await mesh.pair(two_api_servers, flags=("--gateway-image=peerd:test",), ca_files=files)
    for number, cluster in enumerate(pair, start=1):
        cluster.service(f"{cluster.name}-only", f"7.{number}", 1, labels={"solo.io/service-scope": "global"})
    for each, other in (pair, reversed(pair)):
        each.link(other)
    return pair


async def test_after_real_clusters_were_linked_everything_is_as_before(clusters):
    east, west = clusters
    admin = east.api.admin
    admin.create(kube_object("ServiceEntry", "outside", "shop", spec=OUTSIDE))
    admin.create(a_gateway("istio-eastwest"))
    before = everything(east.api)
    for each in clusters:
        await each.start(f"{each.name}-0")

    def written():
        now = everything(east.api)
        created = {tree["metadata"]["name"] for path, tree in now.items() if path not in before}
        changed = {tree["metadata"]["name"] for path, tree in now.items() if before.get(path, tree) != tree}
        gateway = admin.get(east.gateway(west)).get("status") or {}
        linked = [each["type"] for each in gateway.get("conditions", ()) if each["status"] == "True"]
        assert created >= {
            "autogen.shop.west-only",
            "istio-eastwest",
            "istio-ca-root-cert",
            "istio-ca-crl",
            "peerd",
        }
        assert changed >= {"outside", "peer-west", "istio-eastwest", "east-only"}
        assert "gloo.solo.io/PeeringSucceeded" in linked
        return True

    await east.until(written, 30, "east has written something of every kind")
    for replica in east.replicas.values():
        await replica.stop()
    code, output = await peerd_uninstall(east.api.kubeconfig(), ["uninstall", "--yes"])
    assert code == 0, output
    # The chart makes this Secret, and removes it with the key that peerd has put in.
    admin.delete(kube_object("Secret", "peerd-succession", "istio-system"))
    del before["/api/v1/namespaces/istio-system/secrets/peerd-succession"]
    after = everything(east.api)
    kept = {path for path, tree in after.items() if _kept(tree)}
    names = {tree["metadata"]["name"] for path, tree in after.items() if path in kept}
    assert names == {*KEPT[1:]}
    assert {path: tree for path, tree in after.items() if path not in kept} == before
    code, output = await peerd_uninstall(east.api.kubeconfig(), ["uninstall", "--yes", "--purge"])
    assert (code, everything(east.api)) == (0, before), output
