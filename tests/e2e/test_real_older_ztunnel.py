"""A real ztunnel that ignores `visibility`: `make test-ztunnel ZTUNNEL=/path/to/ztunnel`.

Use ztunnel 1.30. A later one passes even if peerd does not guard it.
"""

import asyncio
import json
from functools import partial
from pathlib import Path

from tests.e2e.installing import PodPorts, clusters, install_with_helm
from tests.e2e.ztunnels import ZTUNNEL, pytestmark
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.kubelet import Kubelet
from tests.support.rigs.installed.ambient import Ambient
from tests.support.rigs.installed.controllers import NODE
from tests.support.waiting import eventually_equal

__all__ = ["clusters", "pytestmark"]


def entry(name, address):
    """Return a ServiceEntry of the tenant `lab`, which leads *address* to the tenant's Pod."""
    spec = {
        "hosts": [f"{name}.example"],
        "addresses": [address],
        "ports": [{"name": "http", "number": 8080, "protocol": "HTTP"}],
        "resolution": "STATIC",
        "workloadSelector": {"labels": {"app": "mock"}},
    }
    return {**kube_object("ServiceEntry", name, "lab"), "spec": spec}


def try_fields(mesh):
    admin = mesh.cluster.api.admin
    web, front = mesh.pod("shop", "web"), mesh.pod("shop", "front")
    mesh.pod("lab", "mock")
    address = admin.get(kube_object("Pod", web.name, "shop"))["status"]["podIP"]

    def answers(host, expected):
        call = partial(front.get, f"http://{host}:8080/")
        eventually_equal(call, f"{expected} in {mesh.name}", mesh.words)

    admin.apply(entry("pay", "192.0.2.1"), "lab")
    answers("192.0.2.1", "mock")
    trial = kube_object("AuthorizationPolicy", "trial", "shop", annotations={"istio.io/dry-run": "true"})
    admin.create({**trial, "spec": {"action": "DENY", "rules": [{}]}})
    admin.apply(entry("pay", address), "lab")
    admin.apply(entry("later", "192.0.2.2"), "lab")
    answers("192.0.2.2", "mock")  # so ztunnel has the earlier change, too
    assert front.get(f"http://{address}:8080/") == f"web in {mesh.name}"
    policies = sorted(each["name"] for each in json.loads(mesh.configuration())["policies"])
    assert policies == ["peerd_unlisted_trust_domains", "trial"]

    admin.apply(entry("pay", "192.0.2.3"), "lab")
    answers("192.0.2.3", "mock")  # the service is back, with its endpoint
    admin.apply(entry("pay", address), "lab")


async def test_a_tenant_cannot_capture_an_address_through_an_older_ztunnel(two_api_servers, clusters):
    """East's ztunnel reports its version, as in Istio's image. West's reports none, as on a machine."""
    installed = await install_with_helm(two_api_servers, clusters)
    for name, version, lack in (
        ("east", "1.30.3", "ztunnel 1.30.3 lacks visibility"),
        ("west", "", "a ztunnel without a version may lack visibility"),
    ):
        cluster, shell = installed[name]
        mesh = Ambient(Path(ZTUNNEL), cluster, name, version=version)
        try:
            await asyncio.to_thread(try_fields, mesh)
            async with Kubelet(cluster.api, PodPorts(cluster), node=NODE), asyncio.timeout(120):
                report = ""
                while "lab/pay.example" not in report:
                    report = await asyncio.to_thread(shell.run, "peerd multicluster check --only versions")
            assert lack in report
            assert "--assume-ztunnel-features=visibility" in report
        finally:
            mesh.close()
