"""Reads a mirror through its kubeconfig, with the library h2.

await read(kubeconfig, "pods")                   # the objects, by `namespace/name`
async with MirrorReader(kubeconfig) as reader:   # follows all kinds as istiod does: reader.objects["pods"]
"""

import asyncio
import base64
import json
import ssl
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlencode, urlsplit

from h2 import events
from h2.connection import H2Connection

from tests.support.waiting import cancel

PATHS = {
    **{plural: f"/api/v1/{plural}" for plural in ("namespaces", "nodes", "pods", "services")},
    "endpointslices": "/apis/discovery.k8s.io/v1/endpointslices",
    "gateways": "/apis/gateway.networking.k8s.io/v1/gateways",
}
WATCH = {"watch": "true", "allowWatchBookmarks": "true"}


class _Connection(H2Connection):
    is_sent_away = False

    def _receive_goaway_frame(self, _frame):
        """h2 would end the open streams too, but client-go lets them go on."""
        self.is_sent_away = True
        return [], []


class Answer:
    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer
        self.connection = _Connection()
        self.status, self._body, self._has_ended = 0, b"", False

    async def receive(self):
        self._writer.write(self.connection.data_to_send())
        if not (data := await self._reader.read(1 << 16)):
            raise ConnectionResetError
        for event in self.connection.receive_data(data):
            if isinstance(event, events.ResponseReceived):
                self.status = int(dict(event.headers)[b":status"])
            elif isinstance(event, events.DataReceived):
                self._body += event.data
                self.connection.acknowledge_received_data(event.flow_controlled_length, 1)
            self._has_ended |= isinstance(event, events.StreamEnded | events.StreamReset)

    async def next(self):
        """Return the next line as JSON, or None at the end."""
        while b"\n" not in self._body and not self._has_ended:
            await self.receive()
        line, _, self._body = self._body.partition(b"\n")
        return json.loads(line) if line else None


@asynccontextmanager
async def ask(kubeconfig, path, *, method="GET", token=None, port=0, **query):
    """Send one request on a connection of its own. *port* chooses a replica."""
    tree = json.loads(kubeconfig)
    cluster, user = tree["clusters"][0]["cluster"], tree["users"][0]["user"]
    url = urlsplit(cluster["server"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
    context.set_alpn_protocols(["h2"])
    reader, writer = await asyncio.open_connection(
        url.hostname, port or url.port, ssl=context, server_hostname=cluster["tls-server-name"]
    )
    try:
        answer, target = Answer(reader, writer), f"{url.path}{PATHS.get(path, path)}?{urlencode(query)}"
        headers = {":method": method, ":scheme": "https", ":authority": url.netloc, ":path": target}
        headers["authorization"] = f"Bearer {user['token'] if token is None else token}"
        answer.connection.initiate_connection()
        answer.connection.send_headers(1, list(headers.items()), end_stream=True)
        while not answer.status:
            await answer.receive()
        yield answer
    finally:
        writer.transport.abort()


def _name(tree):
    return f"{tree['metadata'].get('namespace', '')}/{tree['metadata']['name']}".lstrip("/")


async def read(kubeconfig, plural, **options):
    async with ask(kubeconfig, plural, **options) as answer:
        body = await answer.next()
        assert answer.status == 200, body
        return {_name(item): item for item in body["items"]}


class MirrorReader:
    """Keeps its objects through errors, and shows its last version again, like client-go's reflector."""

    def __init__(self, kubeconfig):
        self.kubeconfig = kubeconfig
        self.objects = {plural: {} for plural in PATHS}
        self.lists = 0
        self.put_off = 0  # watches that ended without an event
        self._tasks = [asyncio.ensure_future(self._follow(plural)) for plural in PATHS]

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        await self.close()

    async def close(self):
        await cancel(*self._tasks)

    async def _follow(self, plural):
        query = WATCH | {"sendInitialEvents": "true"}
        while True:
            with suppress(OSError):
                async with ask(self.kubeconfig, plural, **query) as answer:
                    if answer.status == 200:
                        await self._take(plural, answer, query)
                    else:
                        query["sendInitialEvents"] = "true"
            await asyncio.sleep(0.2)

    async def _take(self, plural, answer, query):
        objects = {} if "sendInitialEvents" in query else self.objects[plural]
        tree = None
        while event := await answer.next():
            tree = event["object"]
            if event["type"] == "DELETED":
                del objects[_name(tree)]
            elif event["type"] != "BOOKMARK":
                objects[_name(tree)] = tree
            elif tree["metadata"]["annotations"].get("k8s.io/initial-events-end"):
                del query["sendInitialEvents"]
                self.objects[plural] = objects
                self.lists += 1
            if "sendInitialEvents" not in query:
                query["resourceVersion"] = tree["metadata"]["resourceVersion"]
        self.put_off += tree is None
