"""Installs clusters with the commands of docs/platform/install.md, and tests how the clusters behave.

The tests add nothing to the objects that the charts render (see tests/support/rigs/installed).
"""

import asyncio
import re
from functools import partial

import pytest
import yaml

from peerd.transport.tunnels import RefusedError
from tests.e2e.installing import (
    ADDRESSES,
    WITH_HELM,
    check,
    clusters,
    commands,
    files,
    in_west,
    install_with_helm,
    is_well,
    section,
)
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.helm.values import with_values
from tests.support.waiting import eventually_equal, until

__all__ = ["clusters"]

pytestmark = pytest.mark.timeout(600)


def problem_of(cluster, gateway):
    tree = cluster.api.admin.get(kube_object("Gateway", gateway, SYSTEM))
    conditions = {each["type"]: each["message"] for each in tree["status"]["conditions"]}
    return conditions.get("peering.peerd.io/Problem", "")


async def answers(ends, host, expected):
    """Send requests until the right answer comes.

    The first requests may fail, because a gateway may not yet know the Pod. Also, each replica of peerd
    notices at a different time that a gateway has moved.
    """
    assert await until(lambda: ends.request(host), retry=(RefusedError, ConnectionRefusedError)) == expected


async def test_readme_installs_two_clusters_and_a_gateway_gets_another_address(two_api_servers, clusters):
    """After a gateway's Service is deleted, peerd reports that the link to this gateway is outdated."""
    installed = await install_with_helm(two_api_servers, clusters)
    (east, in_east), (west, there) = installed["east"], installed["west"]
    share = WITH_HELM[-1]
    certs = in_east.directory / "certs"
    of_east, of_west = clusters.ends("east", east, certs), clusters.ends("west", west, certs)
    of_west.serve("reviews")
    of_east.serve("ratings")
    output = there.run(in_west(commands(share)))
    assert "connected to cluster east" in output
    assert "Warning  GatewayInvalid" not in output
    in_east.run(commands(share).replace("reviews", "ratings"))
    await answers(of_east, "reviews.shop.mesh.internal", "west: hello")
    await answers(of_west, "ratings.shop.mesh.internal", "east: hello")

    old, new = ADDRESSES["west"], "203.0.113.17"
    link = "gateways.gateway.networking.k8s.io istio-remote-peer-west --namespace istio-system"
    problem = partial(problem_of, east, "istio-remote-peer-west")
    assert problem() == ""
    west.rebalance(new)
    there.run("kubectl delete service istio-eastwest --namespace istio-system")
    moved = f"the gateway of cluster west is no longer at {old} but at {new}; peerd uses the new address"
    await asyncio.to_thread(east.until, lambda: moved in problem(), "the Gateway says that it is outdated")
    assert f"write {new} instead of {old}, or run `peerd multicluster link`" in problem()
    output = await check(east, in_east)
    assert "Address Drift Check: the link to west is out of date" in output
    assert f"west's control plane does not answer at {old}:15012" in output
    await answers(of_east, "reviews.shop.mesh.internal", "west: hello")

    in_east.run("kubectl rollout restart deployment peerd --namespace istio-system")
    await asyncio.to_thread(east.until, partial(east.ready, "peerd"), "peerd is ready again")
    await answers(of_east, "reviews.shop.mesh.internal", "west: hello")
    await asyncio.to_thread(east.until, lambda: moved in problem(), "the Gateway still says it")

    def has_event():
        events = east.api.admin.items("v1", "Event", SYSTEM)
        return any(
            each["reason"] == "NotAsMeant" and "west" in each["involvedObject"]["name"] for each in events
        )

    await asyncio.to_thread(east.until, has_event, "an Event says it, too")
    assert re.search(r"Warning +NotAsMeant", in_east.run(f"kubectl describe {link}"))

    (in_east.directory / "links.yaml").write_text(
        (in_east.directory / "links.yaml").read_text().replace(old, new)
    )
    in_east.run("helm upgrade peering manifests/charts/peering --namespace istio-system --values links.yaml")
    await asyncio.to_thread(east.until, lambda: not problem(), "the Gateway is as it should be")
    is_linked = partial(is_well, east, "istio-remote-peer-west")
    await asyncio.to_thread(east.until, is_linked, "the link is well")
    await move_node_port(east, in_east, west, there)


async def move_node_port(east, in_east, west, there):
    """Expose east's gateway on a node port, then change the port."""
    helm = "helm upgrade peering manifests/charts/peering --namespace istio-system --values links.yaml"

    def port():
        """The node port of the control plane, if the gateway has one."""
        service = east.api.admin.get(kube_object("Service", "istio-eastwest", SYSTEM))
        if service is None or service["spec"]["type"] != "NodePort":
            return ""
        return next(str(each["nodePort"]) for each in service["spec"]["ports"] if each["port"] == 15012)

    in_east.run(f"{helm} --set 'eastwest.dataplaneServiceTypes={{nodeport}}'")
    await asyncio.to_thread(east.until, port, "the gateway has a node port")
    old, node = port(), east.network.outside
    links = there.directory / "links.yaml"
    way = f"address: {node}, preferredDataplaneServiceType: nodeport, nodeport: {old}"
    links.write_text(links.read_text().replace(f"address: {ADDRESSES['east']}", way))
    there.run(helm)
    output = await check(west, there)
    assert f"Connected to east via {node}" in output
    assert "Address Drift Check: links use the current addresses" in output

    in_east.run("kubectl delete service istio-eastwest --namespace istio-system")
    await asyncio.to_thread(east.until, lambda: port() not in {"", old}, "the gateway has another node port")

    def is_noticed():
        moved = f"no longer at {node}:{old} but at {node}:{port()}"
        return moved in problem_of(west, "istio-remote-peer-east")

    await asyncio.to_thread(west.until, is_noticed, "the Gateway says that it is outdated")
    output = await check(west, there)
    assert "Address Drift Check: the link to east is out of date" in output
    assert "Gateway/istio-system/istio-remote-peer-east" in output
    assert "fix: peerd multicluster link" in output


def test_operations_installs_upgrades_and_uninstalls(api_server, clusters):
    """Install, upgrade and uninstall. Only the objects that docs/platform/upgrade.md lists may remain."""
    east, shell = clusters.add("east", api_server)
    install = section("docs/platform/install.md", "Install")
    for name in ("base", "cni", "ztunnel"):
        stand_in(shell.directory / "istio" / name)
    files(install, shell)
    description = shell.directory / "east.yaml"
    description.write_text(description.read_text() + "repository: {url: istio}\n")
    shell.run(commands(WITH_HELM[0] + install))
    assert east.ready("peerd")
    assert east.ready("istio-eastwest")
    ztunnel = shell.run("kubectl get configmap ztunnel --namespace istio-system --output yaml")
    assert "clusterName: east" in ztunnel

    files(WITH_HELM[2], shell)
    shell.run(f"helm upgrade peering manifests/charts/peering -n {SYSTEM} --reuse-values --values links.yaml")
    description.write_text(description.read_text() + "scalingProfile: Demo\n")
    output = shell.run("peerd install east.yaml")
    assert output.endswith("Cluster east is ready\n")
    east.until(partial(replicas, east, "istio-eastwest", 1), "the gateway has one replica")
    link = "gateways.gateway.networking.k8s.io istio-remote-peer-west --namespace istio-system"
    assert ADDRESSES["west"] in shell.run(f"kubectl get {link} --output yaml"), "links stay"

    description.write_text(description.read_text() + "mode: addon\n")
    output = shell.run("! peerd install east.yaml")
    assert "peerd runs in another mode here; first follow docs/platform/migration.md" in output
    moved = "sed 's/east-net/b/; s/^mode:.*/trustDomain: c/' east.yaml | peerd install - --generate"
    checks = "sed '/^# Namespace/,$d' | sh"
    assert "network: would change from east-net to b;" in shell.run(f"! {moved} | {checks}")
    shell.run(f"{moved} --force | {checks}")

    description.write_text(description.read_text().replace("mode: addon\n", ""))
    shell.run(commands(section("docs/platform/upgrade.md", "Upgrade and roll back")))
    east.until(partial(east.ready, "peerd"), "peerd is ready again")

    shell.run(commands(section("docs/platform/upgrade.md", "Uninstall")))
    # Kubernetes deletes the Pods of a deleted Job a little later.
    eventually_equal(lambda: ours(api_server), {"configmaps/istio-ca-root-cert"}, east.trouble)


def test_a_generated_script_stops_at_an_istio_that_it_did_not_install(api_server, clusters):
    _, shell = clusters.add("east", api_server)
    files(section("docs/platform/install.md", "Install"), shell)
    shell.run(
        "kubectl create namespace istio-system\n"
        "kubectl create deployment istiod --image istiod --replicas 0 --namespace istio-system\n"
        # The first step is enough: it sets the network.
        "peerd install east.yaml --generate | sed '/^# The Gateway API/,$d' > east.sh"
    )
    labels = partial(shell.run, "kubectl get namespace istio-system --show-labels")
    assert "use `peerd join`" in shell.run("! sh east.sh")
    assert "topology.istio.io/network" not in labels()
    shell.run("over_istio=yes sh east.sh")
    assert "topology.istio.io/network" in labels()
    assert "peerd join" not in shell.run("sh east.sh"), "the installation is now peerd's"


def test_the_manifests_install_and_uninstall_without_helm(api_server, clusters):
    """Apply `manifests/crds` and `manifests/base` unchanged, then uninstall as the manual says."""
    cluster, shell = clusters.add("east", api_server)
    apply = re.findall(r"`(kubectl apply -k [^`]+)`", section("docs/platform/install.md", "Install"))
    shell.run("\n".join(["kubectl create namespace istio-system", *apply]))
    cluster.until(partial(cluster.ready, "peerd"), "peerd is ready")
    words = " ".join(section("docs/platform/upgrade.md", "Uninstall").split())
    uninstall, delete = re.findall(r"`(peerd uninstall [^`]+|kubectl delete -k [^`]+)`", words)
    shell.run(f"{uninstall.replace('FILE', '$KUBECONFIG')} --yes\n{delete}")
    assert ours(api_server) == {"configmaps/istio-ca-root-cert", "secrets/istio-ca-secret"}


def test_migration_removes_istiod_and_its_webhook(api_server, clusters):
    """Install Istio as its own documentation says, then run the commands of docs/platform/migration.md."""
    cluster, shell = clusters.add("east", api_server)
    for name in ("base", "istiod"):
        stand_in(shell.directory / "istio" / name)
    shell.run(
        "kubectl create namespace istio-system\n"
        "helm install istio-base istio/base --namespace istio-system\n"
        "helm install istiod istio/istiod --namespace istio-system"
    )
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    webhook = cluster.api.admin.create({**kind, "metadata": {"name": "istiod-default-validator"}})
    shell.run(commands(section("docs/platform/migration.md", "Uninstall istiod")))
    assert cluster.api.admin.get(webhook) is None
    assert "istiod" not in shell.run("helm list --namespace istio-system --short")


@pytest.mark.parametrize(
    "values",
    [
        {"revision": "canary", "replicas": 1, "meshConfig": {"trustDomain": "east.local"}},
        {"gateways.create": False, "priorityClassName": "", "settings": {"log-level": "debug"}},
    ],
    ids=lambda values: next(iter(values)),
)
def test_other_values_start_too(api_server, clusters, values):
    """peerd is installed in the namespace `mesh` instead of `istio-system`."""
    cluster, shell = clusters.add("east", api_server)
    (shell.directory / "values.yaml").write_text(yaml.safe_dump(with_values({"clusterId": "east", **values})))
    shell.run(
        "kubectl create namespace mesh\n"
        "helm install peerd manifests/charts/peerd --namespace mesh --values values.yaml"
    )
    name = "-".join(filter(None, ("peerd", values.get("revision"))))
    cluster.until(partial(cluster.ready, name, "mesh"), f"{name} is ready")


def replicas(cluster, deployment, count):
    tree = cluster.api.admin.get(kube_object("Deployment", deployment, SYSTEM))
    return tree["spec"]["replicas"] == count and cluster.ready(deployment)


def stand_in(chart):
    """Make a stub of a third-party chart. The stub only stores its values in a ConfigMap."""
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: {chart.name}\nversion: 0.0.0\n")
    (chart / "templates" / "values.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: {{ .Release.Name }}}\n"
        "data:\n  values: |\n    {{- toYaml .Values | nindent 4 }}\n"
    )


def ours(api):
    """Return kind and name of all objects that peerd or its charts created."""
    names = set()
    for path, tree in api.admin.everything():
        if "/events/" in path:
            continue  # Events expire by themselves
        managers = {each["manager"] for each in tree["metadata"].get("managedFields", ())}
        labels = tree["metadata"].get("labels", {})
        if "peerd" in managers or "peerd" in {labels.get("app.kubernetes.io/part-of"), labels.get("name")}:
            names.add("/".join(path.split("/")[-2:]))
    return names
