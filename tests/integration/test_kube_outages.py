"""A real API server is killed, and later loses its etcd data.

peerd keeps the objects that it knows until it can trust the server's answers again.
"""

import asyncio

from tests.support.fakes.fake_apiserver.kinds import namespace, service_entry
from tests.support.fakes.recorded_sink import running
from tests.support.rigs.kube_read import connect, source


async def test_objects_stay_when_the_api_server_is_killed_or_etcd_is_lost(new_api_server):
    """The watch resumes after the kill. peerd ignores the empty server until our Namespace exists there."""
    server = await asyncio.to_thread(new_api_server)
    for manifest in (namespace("istio-system"), namespace("shop"), service_entry("a", "a.example")):
        await asyncio.to_thread(server.admin.create, manifest)
    transport = await connect(server.kubeconfig())
    async with running(source(transport)) as sink:
        await asyncio.to_thread(server.kill)
        await asyncio.to_thread(server.start)
        await asyncio.to_thread(server.admin.create, service_entry("b", "b.example"))
        await sink.until(lambda: sink.names("ServiceEntry") == {"a", "b"}, 60)
        assert sink.deletions == []

        await asyncio.to_thread(server.stop)
        server.forget_everything()
        await asyncio.to_thread(server.start)
        await sink.until(lambda: any("istio-system" in each.message for each in _problems(sink)), 90)
        assert sink.names("ServiceEntry") == {"a", "b"}
        assert sink.deletions == []

        for manifest in (namespace("shop"), service_entry("b", "new.example"), namespace("istio-system")):
            await asyncio.to_thread(server.admin.create, manifest)
        await sink.until(lambda: sink.names("ServiceEntry") == {"b"}, 90)
        assert sink.get("ServiceEntry", "shop", "b").spec.hosts == ("new.example",)
        await sink.until(lambda: not sink.problems, 60)
    await transport.close()


def _problems(sink):
    return [each for some in sink.problems.values() for each in some]
