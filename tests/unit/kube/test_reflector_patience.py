"""How long a reflector waits for a server that does not answer."""

import asyncio
from random import Random

import msgspec

from peerd.kube.base import Response
from peerd.kube.reflector import PAGE_SECONDS, SILENCE_SECONDS, Handler, Reflector, Target
from peerd.kube.resources import Resource
from peerd.kube.watched_server import WatchedServer
from tests.simulation.loop import run
from tests.support.waiting import cancel

PODS = Resource("", "v1", "pods", "Pod")
_NAMESPACE = {"metadata": {"name": "istio-system", "uid": "u", "resourceVersion": "1"}}
_END = {"metadata": {"resourceVersion": "5", "annotations": {"k8s.io/initial-events-end": "true"}}}


class Quiet:
    """A server that answers a list request at once, then is silent. `asked` has each watch's start time."""

    def __init__(self):
        self.asked = []

    async def request(self, _method, _path, **_options):
        return Response(
            200, msgspec.json.encode({"metadata": {"resourceVersion": "9"}, "items": [_NAMESPACE]})
        )

    async def stream(self, _path, *, query):
        self.asked.append(asyncio.get_running_loop().time())
        if "sendInitialEvents" in query:
            yield [msgspec.json.encode({"type": "BOOKMARK", "object": _END})]
        await asyncio.Event().wait()

    async def close(self):
        pass


def test_after_a_fast_list_the_watch_still_has_its_full_time():
    server = Quiet()

    async def follow():
        reflector = Reflector(WatchedServer(server, "istio-system", Random(1)), Target((PODS,)), Handler())
        running = asyncio.ensure_future(reflector.run())
        await asyncio.sleep(SILENCE_SECONDS + PAGE_SECONDS)
        await cancel(running)

    run(follow())
    first, second, *_ = server.asked
    assert SILENCE_SECONDS <= second - first < SILENCE_SECONDS + PAGE_SECONDS
