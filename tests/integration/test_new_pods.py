"""Imports outlive the Pod, on real API servers and with the rights that the manifests grant."""

import os

import pytest

from peerd.kube.client import KubeClient
from peerd.kube.http import Credentials, HttpTransport
from peerd.publish.snapshot_stores import InConfigMap, OvertakenError
from tests.support.builders.kube_objects import GLOBAL, SYSTEM, kube_object
from tests.support.oracles import rbac

REVIEWS, RATINGS = (f"shop/{name}.shop.mesh.internal" for name in ("reviews", "ratings"))


def endpoints(client, name):
    return {uid: each for uid, each in client.workloads.items() if name in {s.service for s in each.services}}


async def test_a_new_pod_serves_a_new_ztunnel_the_services_of_a_peer_that_is_away(two_api_servers, mesh):
    east, west = await mesh.pair(two_api_servers)
    east.link(west, hbone=west.peer_port)
    west.service("reviews", "10.1", 2, labels=GLOBAL)
    ratings = west.service("ratings", "10.2", 1, labels=GLOBAL)
    await west.start("west-0")
    old = await east.start("east-old")
    before = await east.client(old)
    await east.until(lambda: endpoints(before, REVIEWS) and endpoints(before, RATINGS), 20, "the imports")
    await west.replicas["west-0"].stop()
    snapshot = kube_object("ConfigMap", "peerd-imports", SYSTEM)
    await east.until(lambda: east.api.admin.get(snapshot), 20, "the snapshot")
    await old.kill()

    after = await east.client(await east.start("east-new"))
    assert after.services[REVIEWS] == before.services[REVIEWS]
    assert endpoints(after, REVIEWS).keys() == endpoints(before, REVIEWS).keys()
    assert endpoints(after, RATINGS)

    west.api.admin.delete(ratings)
    await west.start("west-0")
    await east.until(lambda: RATINGS not in after.services, 30, "the end of what west withdrew meanwhile")
    assert endpoints(after, REVIEWS)


async def test_the_largest_snapshot_fits_and_a_late_write_is_refused(api_server):
    credentials = Credentials(str(rbac.install(api_server)), "")
    await credentials.load()
    transport = HttpTransport(credentials)
    first, second = (InConfigMap(KubeClient(transport), SYSTEM) for _ in range(2))
    try:
        assert await first.read() is None
        await first.write(b"first")
        assert await first.read() == await second.read() == b"first"
        largest = os.urandom(InConfigMap.limit.value)
        await second.write(largest)
        with pytest.raises(OvertakenError):
            await first.write(b"late")
        assert await first.read() == largest
    finally:
        await transport.close()
