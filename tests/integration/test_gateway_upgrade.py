"""A gateway of the last release keeps its Service, whichever way the upgrade takes."""

import asyncio
import time

import yaml

from peerd.model.balancers import internal_marks
from peerd.operate.install.install_file import read_install_file
from peerd.operate.install.releases import releases
from tests.support import helm
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.rigs.gateway_objects import a_gateway
from tests.support.rigs.last_release import unpack
from tests.support.rigs.operated import CLASSES, balance, peerd, write_kubeconfig
from tests.support.waiting import background

VALUES = {"eastwest": {"create": True, "cluster": "east", "network": "east-net"}}
CHART = "manifests/charts/peering"


async def test_helm_git_install_and_expose_leave_the_service_as_it_is(api_server, mesh, tmp_path):
    admin, old = api_server.admin, unpack(tmp_path / "released", CHART)
    config = write_kubeconfig(tmp_path / "config", {"east": api_server})
    east = await mesh.add("east", api_server, flags=("--gateway-image=peerd:test",))
    for tree in yaml.safe_load_all(CLASSES.read_text()):
        admin.apply(tree)

    async def upgrade(chart, values):
        words = "upgrade", "--install", "peering", str(chart), "--values=-", f"--namespace={SYSTEM}"
        flag = f"--kubeconfig={config}"
        await asyncio.to_thread(helm.helm, *words, flag, stdin=yaml.safe_dump(values), home=tmp_path)

    async def service():
        """Return the Service once peerd has seen a later change of its Gateway."""
        mark = {"seen": str(time.monotonic_ns())}
        admin.patch(gateway, {"spec": {"infrastructure": {"labels": mark}}})
        await east.until(
            lambda: mark.items() <= admin.get(named)["metadata"]["labels"].items(), 30, "a write"
        )
        tree = admin.get(named)
        return tree["metadata"]["uid"], tree["metadata"].get("annotations"), tree["spec"], tree["status"]

    released = await east.start("east-old", code=old)
    await upgrade(old / CHART, VALUES)
    gateway = kube_object("Gateway", "istio-eastwest", SYSTEM)
    named = kube_object("Service", "istio-eastwest", SYSTEM)
    async with background(balance(api_server, "203.0.113.1")):
        await east.until(lambda: (admin.get(named) or {})["status"]["loadBalancer"], 30, "an address")
    before = await service()
    assert not internal_marks(before[1] or {})

    await released.kill()
    del east.replicas["east-old"]
    await east.start("east-0")
    await east.start_kubelet()
    assert await service() == before, "after the upgrade of peerd"
    await upgrade(helm.CHARTS / "peering", VALUES)
    assert await service() == before, "after helm upgrade"
    for tree in helm.template("peering", VALUES, namespace=SYSTEM):
        admin.apply({**tree, "metadata": {"namespace": SYSTEM, **tree["metadata"]}})
    assert await service() == before, "after a sync from Git"
    wanted, _ = read_install_file(b"cluster: east\nnetwork: east-net\nversion: 1.31.6\n")
    await upgrade(helm.CHARTS / "peering", releases(wanted)[-1].values)
    assert await service() == before, "with the values of peerd install"
    await peerd("multicluster", "expose", "--context=east", "--wait=0", config=config)
    assert await service() == before, "after expose"

    admin.create(a_gateway("new"))
    new = await east.until(lambda: admin.get(kube_object("Service", "new", SYSTEM)), 30, "a new Service")
    assert internal_marks(new["metadata"]["annotations"])
