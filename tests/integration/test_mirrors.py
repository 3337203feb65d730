"""Whole peerds in mode addon serve mirrors and keep their Secret, on real API servers."""

import asyncio
import json
import os
import shutil

import pytest

from tests.support.builders.kube_objects import SYSTEM, kube_object, pod
from tests.support.fakes.mirror_reader import MirrorReader, ask, read
from tests.support.oracles import rbac
from tests.support.rigs.documented import commands, run_in_bash
from tests.support.rigs.mirroring import SECRET, mirroring
from tests.support.waiting import background, until

pytestmark = pytest.mark.timeout(400)


@pytest.fixture
async def rig(two_api_servers, tmp_path):
    async with mirroring(two_api_servers, tmp_path) as made:
        yield made


def endpoints(reader):
    """Count west's endpoints of shop/web, as Envoys do."""
    slices = (tree for tree in reader.objects["endpointslices"].values() if tree["ports"])
    ours = (tree for tree in slices if tree["metadata"]["labels"]["kubernetes.io/service-name"] == "web")
    return len({endpoint["addresses"][0] for tree in ours for endpoint in tree["endpoints"]})


async def kubeconfig_of_west(rig):
    return await until(lambda: rig.kubeconfigs().get("west"), pause=0.2)


async def follow_secret(rig, readers):
    """Add and drop clusters as istiod does. Fail where it would lose calls."""
    had_endpoints = False
    try:
        while True:
            kubeconfigs = rig.kubeconfigs()
            for key in readers.keys() - kubeconfigs.keys():
                await readers.pop(key).close()
            for key, text in kubeconfigs.items():
                readers[key] = readers.get(key) or MirrorReader(text)
                assert readers[key].kubeconfig == text, "it has changed in place"
            has_endpoints = any(
                endpoints(reader) for key, reader in readers.items() if key.startswith("west")
            )
            assert has_endpoints or not had_endpoints
            had_endpoints = has_endpoints
            await asyncio.sleep(0.3)
    finally:
        for reader in readers.values():
            await reader.close()


async def test_token_and_key_are_replaced_without_a_gap_while_istiod_reads_another_replica(rig):
    since = rig.east.api.audit.mark()
    holder = await rig.start("east-0")
    old = await kubeconfig_of_west(rig)
    await rig.start("east-1")
    rig.service.ports = [rig.ports["east-1"]]
    async with background(follow_secret(rig, readers := {})):
        await rig.until_mirror(holder, ids={"west": 1}, settled=True)
        assert endpoints(readers["west"]) == 2
        rig.annotate("peerd.io/replace-credentials", "now")
        await rig.until_mirror(holder, ids={"west": 1}, settled=True, replaced="now")
    new = rig.kubeconfigs()["west"]
    with pytest.raises(ConnectionError):
        await read(old, "pods")
    async with ask(new, "pods", token=json.loads(old)["users"][0]["user"]["token"]) as answer:
        assert answer.status == 401

    rig.east.api.admin.delete(SECRET)
    assert await kubeconfig_of_west(rig) != new
    requests = rig.east.api.audit.requests(rbac.USER, since)
    assert not rbac.refused(requests)
    assert {request.name for request in requests if request.resource == "secrets"} == {
        "peerd-mirrors",
        "peerd-succession",
    }


async def test_a_replica_without_a_snapshot_erases_nothing_until_the_peer_is_drained(rig):
    east, link = rig.east, rig.east.gateway(rig.west)
    east.api.admin.patch(link, {"metadata": {"labels": {"topology.istio.io/cluster": None}}})
    first = await rig.start("east-0")
    async with MirrorReader(await kubeconfig_of_west(rig)) as istiod:
        await until(lambda: endpoints(istiod) == 2)
        await first.stop()
        await rig.west.replicas["west-0"].stop()
        east.api.admin.delete(kube_object("ConfigMap", "peerd-imports", SYSTEM))
        second = await rig.start("east-1")
        await until(lambda: istiod.put_off)
        assert endpoints(istiod) == 2
        assert rig.kubeconfigs()["west"] == istiod.kubeconfig
        assert await read(istiod.kubeconfig, "pods") == {}, "a new istiod must not wait"
        await rig.until_mirror(second, taken=False)

        east.api.admin.patch(link, {"metadata": {"annotations": {"solo.io/draining-weight": "100"}}})
        await until(lambda: not endpoints(istiod))


async def test_a_replica_serves_its_snapshot_before_istiod_has_signed_its_certificate(rig):
    first = await rig.start("east-0")
    async with MirrorReader(await kubeconfig_of_west(rig)) as istiod:
        await until(lambda: endpoints(istiod) == 2)
    await first.stop()
    await rig.east.istiod.stop()
    await rig.start("east-1")
    async with MirrorReader(istiod.kubeconfig) as istiod:
        await until(lambda: endpoints(istiod) == 2)


async def test_istiod_changes_replica_and_gets_changes_while_the_api_server_is_away(rig):
    first = await rig.start("east-0")
    async with MirrorReader(await kubeconfig_of_west(rig)) as istiod:
        await until(lambda: endpoints(istiod) == 2)
        second = await rig.start("east-1")
        await until(lambda: "serving_peers" in second.log.read_text())
        rig.east.api.kill()
        try:
            await first.kill()
            rig.west.api.admin.create(pod("web-3", "web", "10.244.3.3"))
            await until(lambda: endpoints(istiod) == 3)
        finally:
            rig.east.api.start()  # not in a thread: other tests share the server, which dies with its parent


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is missing")
async def test_the_commands_of_the_guide_work(rig, tmp_path):
    await rig.start("east-0")
    names = ["peerd-identities", "west"]
    await kubeconfig_of_west(rig)
    await until(lambda: sorted(rig.kubeconfigs()) == names)
    environment = os.environ | {"KUBECONFIG": str(rig.east.api.kubeconfig()), "HOME": str(tmp_path)}
    servers, real_secrets, _ = (
        run_in_bash(text, tmp_path, environment).stdout
        for heading in ("See that it is local", "Replace the token and the key")
        for text in commands("docs/platform/mirrors.md", heading)
    )
    assert servers.split() == [f"https://127.0.0.1:{rig.service.port}/{name}/{name}" for name in names]
    assert real_secrets.startswith("No resources found")
    await until(lambda: len(rig.kubeconfigs()) == 4, pause=0.2)
