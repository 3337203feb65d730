"""The real ztunnel on installed clusters: `make test-ztunnel ZTUNNEL=/path/to/ztunnel`."""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.e2e.installing import clusters, install_with_helm
from tests.e2e.ztunnels import STAY, ZTUNNEL, pytestmark
from tests.support.builders.kube_objects import kube_object
from tests.support.oracles.prometheus import Recording, check_traffic
from tests.support.rigs.installed.ambient import Ambient
from tests.support.waiting import eventually_equal, until

__all__ = ["clusters", "pytestmark"]


async def test_pods_call_each_other_through_real_ztunnels(two_api_servers, clusters, tmp_path):
    """The clusters are installed with helm alone. The dashboard of the chart shows the traffic.

    Pods also call the name that a ServiceExport adds.
    """
    installed = await install_with_helm(two_api_servers, clusters)
    (east, _), (west, _) = installed["east"], installed["west"]
    meshes = [Ambient(Path(ZTUNNEL), east, "east"), Ambient(Path(ZTUNNEL), west, "west")]
    try:
        in_the_east, in_the_west = meshes
        in_the_west.serve("reviews", **{"solo.io/service-scope": "global"})
        in_the_east.serve("ratings", **{"solo.io/service-scope": "global"})
        west.api.admin.create(_EXPORT)
        front = in_the_east.pod("web", "front")
        back = in_the_west.pod("web", "back")
        for caller, mesh, host, answer in (
            (front, in_the_east, "reviews.shop.mesh.internal", "reviews in west"),
            (back, in_the_west, "ratings.shop.mesh.internal", "ratings in east"),
            (front, in_the_east, "ratings.shop.mesh.internal", "ratings in east"),
            (front, in_the_east, "reviews.shop.svc.clusterset.local", "reviews in west"),
        ):
            url = f"http://{host}/"
            await asyncio.to_thread(
                eventually_equal, partial(caller.get, url), answer, mesh.words, seconds=40
            )
        traffic = Recording()
        for _ in range(3):
            traffic.add({"east": in_the_east.metrics(), "west": in_the_west.metrics()})
            for caller, name in ((front, "reviews"), (front, "ratings"), (back, "ratings")):
                await asyncio.to_thread(caller.get, f"http://{name}.shop.mesh.internal/")
        check_traffic(traffic, [("east", "west"), ("west", "east")], tmp_path)
    finally:
        for mesh in meshes:
            mesh.close()


async def test_a_drained_cluster_keeps_its_open_connections(two_api_servers, clusters, tmp_path):
    """New connections go to east while west is drained, and to west again when east has no Pods left."""
    installed = await install_with_helm(two_api_servers, clusters)
    (east, _), (west, there) = installed["east"], installed["west"]
    meshes = in_the_east, in_the_west = (
        Ambient(Path(ZTUNNEL), east, "east"),
        Ambient(Path(ZTUNNEL), west, "west"),
    )
    host = "reviews.shop.mesh.internal"
    try:
        in_the_west.serve("reviews", **{"solo.io/service-scope": "global"})
        front = in_the_east.pod("web", "front")

        async def answers(expected):
            await asyncio.to_thread(
                eventually_equal, partial(front.get, f"http://{host}/"), expected, in_the_east.words
            )

        await answers("reviews in west")
        command = (sys.executable, "-c", STAY, host, str(tmp_path))
        staying = asyncio.ensure_future(asyncio.to_thread(partial(front.run, *command, seconds=300)))
        await until((tmp_path / "begun").exists)
        gateway = "gateways.gateway.networking.k8s.io istio-eastwest --namespace istio-system"
        there.run(f"kubectl annotate {gateway} solo.io/draining-weight=100")
        own = in_the_east.serve("reviews", **{"solo.io/service-scope": "global"})
        await answers("reviews in east")
        await asyncio.sleep(5)  # meanwhile, the open connection still carries requests
        assert not staying.done(), await staying
        (tmp_path / "done").touch()
        ended = await staying
        assert ended.returncode == 0, ended.stderr
        replies = ended.stdout.splitlines()
        assert set(replies) == {"reviews in west"}
        assert len(replies) > 20

        east.api.admin.delete({**_POD, "metadata": {"name": own.name, "namespace": "shop"}})
        await answers("reviews in west")
    finally:
        (tmp_path / "done").touch()
        for mesh in meshes:
            mesh.close()


async def test_calls_leave_a_dead_cluster_of_a_flat_network(two_api_servers, clusters):
    """No gateway is on the path. Calls leave west within 15 s, and return within a minute of the repair."""
    installed = await install_with_helm(two_api_servers, clusters, network="flat")
    meshes = [Ambient(Path(ZTUNNEL), installed[name][0], name, network="flat") for name in ("east", "west")]
    in_the_east, in_the_west = meshes
    try:
        for mesh in meshes:
            mesh.serve("reviews", **{"solo.io/service-scope": "global"})
        front = in_the_east.pod("web", "front")
        get = partial(front.get, "http://reviews.shop.mesh.internal/", "--max-time", "4")

        async def until_west_answers():
            await asyncio.to_thread(eventually_equal, get, "reviews in west", in_the_east.words)

        await until_west_answers()
        with in_the_west.cluster.network.cut_off(), ThreadPoolExecutor(50) as threads:
            cut, calls = time.monotonic(), {}
            while (began := time.monotonic() - cut) < 25:
                calls[began] = threads.submit(get)
                await asyncio.sleep(0.1)
        repaired = time.monotonic()
        failed = [began for began, call in calls.items() if call.result() != "reviews in east"]
        assert failed, "the fault did not work"
        print(
            f"{len(failed)} of {len(calls)} calls failed; the last began {failed[-1]:.1f} s after the fault"
        )
        assert failed[-1] <= 15
        await until_west_answers()
        print(f"west answered {time.monotonic() - repaired:.0f} s after the repair")
    finally:
        for mesh in meshes:
            mesh.close()


async def test_weights_hold_on_a_flat_network_and_policies_still_apply(two_api_servers, clusters):
    installed = await install_with_helm(two_api_servers, clusters, network="flat")
    meshes = [Ambient(Path(ZTUNNEL), installed[name][0], name, network="flat") for name in ("east", "west")]
    (east, here), url = installed["east"], "http://reviews.shop.mesh.internal/"
    try:
        for mesh in meshes:
            mesh.serve("reviews", **{"solo.io/service-scope": "global"})
        expect = partial(asyncio.to_thread, meshes[0].pod("web", "front").expect_shares, url)
        annotate = "kubectl annotate --overwrite service reviews --namespace shop peering.peerd.io/weights="
        here.run(annotate + "east=0,west=100")
        await expect({"reviews in west": 100})
        here.run(annotate + "east=90,west=10")
        await expect({"reviews in east": 90, "reviews in west": 10})
        # The weighted copy of east's Pod has no policies. A ztunnel must not take it for the Pod.
        deny = {"selector": {"matchLabels": {"app": "reviews"}}, "action": "DENY", "rules": [{}]}
        here.run(annotate.replace("weights=", "may-differ=authorization"))
        east.api.admin.create(kube_object("AuthorizationPolicy", "nobody", "shop", spec=deny))
        await expect({"": 90, "reviews in west": 10})
    finally:
        for mesh in meshes:
            mesh.close()


_POD = {"apiVersion": "v1", "kind": "Pod"}
_EXPORT = kube_object("ServiceExport", "reviews", "shop")
