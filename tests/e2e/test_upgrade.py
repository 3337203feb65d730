"""Upgrade two clusters from an earlier commit, and roll them back, while Pods call each other.

`make test-upgrade ZTUNNEL=/path/to/ztunnel FROM=commit`. The earlier version runs with the Python packages
that are installed now.
"""

import asyncio
import os
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.e2e import installing
from tests.e2e.installing import WITH_HELM, clusters, commands, install_with_helm, section
from tests.e2e.istiods import GLOBAL
from tests.e2e.trust_domains import at_once, common_root, expect, install, link, two_sides
from tests.support.rigs.installed import images
from tests.support.rigs.installed.ambient import Ambient
from tests.support.waiting import eventually_equal

__all__ = ["clusters"]

ZTUNNEL, FROM = os.environ.get("PEERD_TEST_ZTUNNEL", ""), os.environ.get("PEERD_TEST_FROM", "")
pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.skipif(
        not (ZTUNNEL and FROM), reason="make test-upgrade ZTUNNEL=/path/to/ztunnel FROM=commit"
    ),
]
_NEW = "registry.example.com/peerd-new"

# Sends a request over a new connection, again and again, until there is a file `done`. Prints each failure.
_CALL = """
import http.client, pathlib, sys, time
host, answer, done = sys.argv[1:]
count = 0
while not pathlib.Path(done).exists():
    began = time.time()
    connection = http.client.HTTPConnection(host, timeout=30)
    try:
        connection.request("GET", "/")
        got = connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException) as error:
        got = repr(error)
    connection.close()
    count += 1
    if got != answer:
        print(f"{began:.2f} after {time.time() - began:.2f} s: {got}", flush=True)
    time.sleep(0.05)
print(count, "requests")
"""


def earlier(directory):
    directory.mkdir(mode=0o755)
    archive = subprocess.run(["git", "archive", FROM], cwd=images.ROOT, check=True, capture_output=True)
    subprocess.run(["tar", "x", "-C", str(directory)], input=archive.stdout, check=True)
    return directory


def use_earlier(tmp_path, monkeypatch):
    """Let peerd's usual image be the earlier version, and `_NEW` this one. Return the earlier files."""
    before = earlier(tmp_path / "earlier")
    today = images.find(f"peerd:{images.peerd.__version__}")
    assert today is not None
    monkeypatch.setitem(images.OTHERS, _NEW, today)
    environment = {**today.environment, "PYTHONPATH": str(before)}
    old = images.Image(today.entrypoint, environment, today.user, today.links | {str(before): str(before)})
    monkeypatch.setattr(images, "_ours", lambda: old)
    return before


def wait_for_image(cluster, new):
    """Wait until all peerd and gateway Pods run the new version (the earlier one if *new* is false)."""

    def replaced(deployment):
        pods = [pod.manifest for pod in list(cluster.pods.values()) if pod.name.startswith(f"{deployment}-")]
        used = [any(each["image"].startswith(_NEW) for each in pod["spec"]["containers"]) for pod in pods]
        return cluster.ready(deployment) and bool(used) and set(used) == {new}

    for deployment in ("peerd", "istio-eastwest"):
        cluster.until(partial(replaced, deployment), f"{deployment} is replaced, new: {new}", 400)


async def test_an_upgrade_and_a_rollback_lose_no_request(two_api_servers, clusters, tmp_path, monkeypatch):
    """Upgrade one cluster after the other: old and new versions work side by side, and are peers."""
    before = use_earlier(tmp_path, monkeypatch)
    # Version 0.1.0 cannot listen on its own default address, because that address has no host.
    works = "--set settings.xds-addr=0.0.0.0:15012 --set clusterId="
    parts = [each.replace("$(peerd charts)", f"{before}/manifests/charts") for each in WITH_HELM]
    monkeypatch.setattr(installing, "WITH_HELM", [each.replace("--set clusterId=", works) for each in parts])
    installed = await install_with_helm(two_api_servers, clusters)
    (east, in_east), (west, there) = installed["east"], installed["west"]
    meshes = in_the_east, in_the_west = [
        Ambient(Path(ZTUNNEL), east, "east"),
        Ambient(Path(ZTUNNEL), west, "west"),
    ]
    done = tmp_path / "done"
    try:
        in_the_west.serve("reviews", **{"solo.io/service-scope": "global"})
        in_the_east.serve("ratings", **{"solo.io/service-scope": "global"})
        calls = [
            (in_the_east.pod("web", "front"), "reviews.shop.mesh.internal", "reviews in west"),
            (in_the_west.pod("web", "back"), "ratings.shop.mesh.internal", "ratings in east"),
        ]
        for pod, host, answer in calls:
            await asyncio.to_thread(eventually_equal, partial(pod.get, f"http://{host}/"), answer)

        def call(pod, host, answer):
            ended = pod.run(sys.executable, "-c", _CALL, host, answer, str(done), seconds=1700)
            return ended.stdout + ended.stderr

        calling = [asyncio.create_task(asyncio.to_thread(call, *each)) for each in calls]
        script = commands(section("docs/platform/upgrade.md", "Upgrade and roll back"))
        _, rollback, *by_helm = filter(None, script.splitlines())
        upgrade = "\n".join(by_helm)
        for cluster, operator in ((east, in_east), (west, there)):
            await asyncio.to_thread(operator.run, f"{upgrade} --set image.repository={_NEW}")
            await asyncio.to_thread(wait_for_image, cluster, True)
        for cluster, operator in ((east, in_east), (west, there)):
            await asyncio.to_thread(operator.run, rollback)
            await asyncio.to_thread(wait_for_image, cluster, False)
        await asyncio.sleep(10)
        done.touch()
        for output in await asyncio.gather(*calling):
            print(output)
            *failures, count = output.splitlines()
            assert not failures
            assert int(count.split()[0]) > 100
    finally:
        done.touch()
        for mesh in meshes:
            mesh.close()


@pytest.mark.parametrize("domain", ["cluster.local", "east.example"])
async def test_a_cluster_with_placeholders_calls_an_earlier_one(
    two_api_servers, clusters, tmp_path, monkeypatch, domain
):
    """West runs the earlier version, in cluster.local. If east has that trust domain too, west calls east."""
    before = use_earlier(tmp_path, monkeypatch)

    def call():
        in_east, in_west = start(east), start(west)
        in_west.serve("reviews", **GLOBAL)
        expect(in_east.pod("web", "front"), "reviews", "reviews in west")
        if domain == "cluster.local":
            in_east.serve("ratings", **GLOBAL)
            expect(in_west.pod("web", "back"), "ratings", "ratings in east")

    async with two_sides(two_api_servers, clusters) as (east, west, start):
        certificates = common_root(east)
        new = {"image": {"repository": _NEW}, "trustedDomains": ["cluster.local", "north.example"]}
        roots = [{"pem": (certificates / "root-cert.pem").read_text(), "trustDomains": ["east.example"]}]
        old = {"charts": f"{before}/manifests/charts", "meshConfig": {"caCertificates": roots}}
        if "trustedDomains" in (before / "manifests/charts/peerd/values.yaml").read_text():
            old["trustedDomains"] = ["east.example"]
        await at_once(
            partial(install, east, domain, certificates=certificates, **new),
            partial(install, west, "cluster.local", certificates=certificates, **old),
        )
        await at_once(partial(link, east, west), partial(link, west, east))
        await at_once(call)
