"""Follows one kind of a mirror, with the requests and waits of client-go's reflector."""

import asyncio
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlencode

from msgspec.json import decode

_RETRIES = 10  # of one request, a second apart


class _TooManyRequestsError(OSError):
    pass


_PASSING = ConnectionRefusedError, _TooManyRequestsError  # after these, a watch needs no new list


class Backoff:
    """Waits 0.8 s at first and 30 s at last, or up to twice as long. It starts again every two minutes."""

    def __init__(self, random):
        self._random = random
        self._seconds = self._reset_at = 0.0

    async def wait(self):
        now = asyncio.get_running_loop().time()
        self._seconds = min(30.0, self._seconds * 2)
        if now >= self._reset_at:
            self._seconds, self._reset_at = 0.8, now + 120.0
        await asyncio.sleep(self._seconds * self._random.uniform(1, 2))


class Reflector:
    """Keeps `objects` through all errors. With *streams_lists*, a list comes as the start of a watch."""

    def __init__(self, client, path, random, changed, *, streams_lists):
        self._client, self._path, self._random, self._changed = client, path, random, changed
        self._streams_lists = streams_lists
        self._backoff = Backoff(random)
        self._time = asyncio.get_running_loop().time
        self._wants_list = True
        self.objects = {}
        self.version = ""
        self.at, self.since = "", 0.0  # the replica that has the open watch

    async def run(self):
        while True:
            with suppress(OSError):
                await self._list_and_watch()
            await self._backoff.wait()

    async def _list_and_watch(self):
        self._wants_list = True
        with suppress(OSError):
            while self._streams_lists and self._wants_list:
                await self._watch()
        if self._wants_list:
            async with self._get({"resourceVersion": self.version or "0"}) as (_, body):
                tree = decode(b"".join([piece async for piece in body]))
            self._replace({_key(item): item for item in tree["items"]}, tree)
        while True:
            await self._watch()

    async def _watch(self):
        query = {"watch": "true", "allowWatchBookmarks": "true", "resourceVersion": self.version}
        query["timeoutSeconds"] = self._random.randint(300, 600)
        if self._wants_list:
            query["sendInitialEvents"] = "true"
        began, events, objects = self._time(), 0, {} if self._wants_list else self.objects
        try:
            async with self._get(query) as (self.at, body):
                self.since = self._time()
                async for piece in body:
                    for line in piece.splitlines():
                        events += 1
                        self._take(decode(line), objects)
        except _PASSING:
            await self._backoff.wait()
            return
        except ConnectionResetError, TimeoutError:
            pass  # like a normal end
        finally:
            self.at = ""
        if not events and self._time() - began < 1.0:
            raise OSError("a very short watch")

    def _take(self, event, objects):
        tree = event["object"]
        if event["type"] != "BOOKMARK" and not self._wants_list:
            self._client.fabric.events[tree["kind"]] += 1
        if event["type"] == "DELETED":
            del objects[_key(tree)]
        elif event["type"] != "BOOKMARK":
            objects[_key(tree)] = tree
        if not self._wants_list or "k8s.io/initial-events-end" in tree["metadata"].get("annotations", ()):
            self._replace(objects, tree)

    def _replace(self, objects, last):
        self.objects, self.version, self._wants_list = objects, last["metadata"]["resourceVersion"], False
        self._changed()

    @asynccontextmanager
    async def _get(self, query):
        for _ in range(1 + _RETRIES):
            async with self._client.get(f"{self._path}?{urlencode(query)}") as (host, status, body):
                if status == 200:
                    yield host, body
                    return
            if status != 429:
                raise OSError(status)
            await asyncio.sleep(1.0)
        raise _TooManyRequestsError


def _key(tree):
    return tree["metadata"].get("namespace", ""), tree["metadata"]["name"]
