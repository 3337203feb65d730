"""A cluster in mode addon with the chart's rights, whose replicas serve a mirror of west behind one port."""

import base64
from contextlib import asynccontextmanager

from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes.balancer import Balancer
from tests.support.helm import template
from tests.support.oracles import rbac
from tests.support.rigs.istiod_cluster import linked
from tests.support.rigs.ports import unused_ports

SECRET = kube_object("Secret", "peerd-mirrors", SYSTEM)
GLOBAL = {"istio.io/global": "true"}


def grant(api, **values):
    """Give peerd's account the rights of the chart in mode addon, and no others."""
    for tree in rbac.manifests():
        if tree["kind"] != "ServiceAccount" and api.admin.get(tree):
            api.admin.delete(tree)
    for tree in template(
        "peerd", {"mode": "addon", "uninstall": {"hook": False}, **values}, namespace=SYSTEM
    ):
        if tree["apiVersion"].startswith(("rbac.", "admissionregistration.")):
            api.admin.apply(tree)


class Mirroring:
    """Both clusters have the global Service `shop/web`. It has two Pods in west."""

    def __init__(self, east, west):
        self.east, self.west = east, west
        self.service = Balancer()
        self.ports = {}

    async def start(self, name):
        """Start a replica of east, and add it to the Service."""
        port = self.ports.setdefault(name, unused_ports(1)[0])
        self.east.set_mode("addon")
        self.east.flags += (
            f"--mirror-addr=127.0.0.1:{port}",
            f"--mirror-url=https://127.0.0.1:{self.service.port}",
        )
        replica = await self.east.start(name)
        self.service.ports.append(port)
        return replica

    def kubeconfigs(self):
        data = (self.east.api.admin.get(SECRET) or {}).get("data", {})
        return {key: base64.b64decode(text) for key, text in data.items()}

    def annotate(self, key, value):
        self.east.api.admin.patch(SECRET, {"metadata": {"annotations": {key: value}}})

    async def until_mirror(self, replica, **fields):
        """Wait until `/debug/mirrors` has these *fields* for the page or for west. Return both together."""

        async def look():
            page = await replica.debug("mirrors")
            found = page | page["mirrors"][0]
            assert {field: found[field] for field in fields} == fields, found
            return found

        return await self.east.until(look, 40, f"the mirror with {fields}")


@asynccontextmanager
async def mirroring(apis, root):
    async with linked(apis, root) as (east, west):
        grant(east.api)
        east.service("web", "10.2", 1, labels=GLOBAL)
        west.service("web", "10.3", 2, labels=GLOBAL)
        await west.start("west-0")
        rig = Mirroring(east, west)
        await rig.service.start()
        try:
            yield rig
        finally:
            await rig.service.close()
