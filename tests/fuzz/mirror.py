"""Requests to a mirror, between changes of its Pods and of its token.

Only a GET with the present token may succeed. Each answer must be JSON, and have no Pod of another mirror. No
handler may fail, and no request may outlive its connection.
"""

import asyncio
import json
from collections import defaultdict

from hpack import Decoder, Encoder
from hyperframe.frame import DataFrame, Frame, HeadersFrame
from structlog.testing import capture_logs

from peerd.addon.mirror_server.api import MirrorApi
from peerd.addon.mirror_server.kubeconfigs import new_credentials
from peerd.addon.mirror_server.peer_state import ListVersion, PeerSyncState
from peerd.addon.mirror_server.store import MirrorStore
from peerd.model.address import Locality
from peerd.model.mirror import ENVOYS, MirrorConfig, MirrorGateway, MirrorPod
from peerd.transport import http2_frames as frames
from peerd.transport.http2_connection import Http2Connection
from peerd.transport.http2_frames import frame
from peerd.transport.visitors import Visitor
from tests.fuzz.inputs import Script, piece
from tests.fuzz.loop import Wire, run_checked

ASK, CANCEL, CHANGE, KNOW, REVOKE, WAIT = range(6)  # the steps of a script
CREDENTIALS = new_credentials("https://peerd.invalid", "", 1e9)
BEARER = f"Bearer {CREDENTIALS.token}".encode()
POD = MirrorPod(("10.0.0.1",), "web", Locality())
OBJECTS = {
    ("west", "pods", "shop", "web"): POD,
    ("west", "configmaps", "istio-system", "istio"): MirrorConfig("cluster.local"),
    ("west", "gateways", "istio-system", "a"): MirrorGateway("west", ("192.0.2.1",), 15008, "gate", ENVOYS),
    ("north", "pods", "shop", "web"): MirrorPod(("10.0.0.2",), "only in north", Locality()),
}
KNOWLEDGE = (PeerSyncState(5), PeerSyncState(is_synced=False), PeerSyncState(is_withheld=True))
PATHS = (
    "version",
    "api/v1/pods",
    "api/v1/namespaces/istio-system/configmaps",
    "apis/gateway.networking.k8s.io/v1beta1/gateways",
    "apis/apiextensions.k8s.io/v1/customresourcedefinitions",
    "apis/authentication.k8s.io/v1/tokenreviews",
)
QUERIES = (
    "fieldSelector=metadata.name%3Distio-canary",
    "watch=true&allowWatchBookmarks=true&sendInitialEvents=true&timeoutSeconds=5",
    f"watch=1&resourceVersion={ListVersion(9, 0)}",
)
WORDS = (*PATHS, *"&".join(QUERIES).split("&"), "/north", "/west", "/..", "%2f")


async def play(script):
    store, knowledge, asked, is_revoked = MirrorStore(), KNOWLEDGE[0], {}, False
    await store.apply(OBJECTS.items())
    api = MirrorApi("127.0.0.1:0", store, lambda _name: knowledge)
    api._accepted = {CREDENTIALS: None}  # the target tls covers handshakes
    server = api._server
    connection = Http2Connection(server._options, identify=lambda _: None, accept=server._accept)
    connection.visitor = Visitor(server._visitors, "stranger", "stranger:1", connection.abort)
    connection.connection_made(wire := Wire(connection))
    await wire.deliver(frames.PREFACE + frame(frames.SETTINGS, 0, 0))
    while script and not wire.closed:
        step = script.byte() % 6
        if step == ASK:
            method, path, token = script.piece() or b"GET", script.piece(), script.piece() or BEARER
            head = {":method": method, ":scheme": "https", ":path": path, "authorization": token}
            stream, block = 2 * len(asked) + 1, Encoder().encode(head, huffman=False)
            asked[stream] = path, (method, token) == (b"GET", BEARER) and not is_revoked
            await wire.deliver(frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream, block))
        elif step == CANCEL and asked:
            await wire.deliver(frame(frames.RST_STREAM, 0, script.pick(list(asked)), bytes(4)))
        elif step == CHANGE:
            key = script.pick(list(OBJECTS))
            await store.apply([(key, script.pick((None, OBJECTS[key])))])
        elif step == KNOW:
            knowledge = script.pick(KNOWLEDGE)
        elif step == REVOKE:
            api.accept([])
            is_revoked = True
        else:
            await asyncio.sleep(script.pick((0, 0.01, 3, 31)))
    await asyncio.sleep(0.1)
    wire.abort()
    await asyncio.sleep(0.1)
    assert not api._requests
    assert set(store._collections) <= {key[:2] for key in OBJECTS}
    check_answers(memoryview(bytes(wire.sent)), asked)


def check_answers(data, asked):
    decoder, bodies = Decoder(), defaultdict(bytes)
    while data:
        parsed, size = Frame.parse_frame_header(data[:9])
        parsed.parse_body(data[9 : 9 + size])
        data, stream = data[9 + size :], parsed.stream_id
        path, is_allowed = asked.get(stream, (b"", False))
        if isinstance(parsed, HeadersFrame):
            head = dict(decoder.decode(parsed.data))
            assert is_allowed or head.get(":status") != "200" or "grpc-status" in head
        elif isinstance(parsed, DataFrame):
            bodies[stream] += parsed.data
            assert path.startswith(b"/north/") or b"only in north" not in bodies[stream]
            for line in bodies[stream].splitlines() if "END_STREAM" in parsed.flags else ():
                answer = json.loads(line)
                assert is_allowed or answer["status"] == "Failure"


def check(data):
    with capture_logs() as logs:
        run_checked(play(Script(data)))
    assert not [line for line in logs if line["log_level"] == "error"]
    assert CREDENTIALS.token not in str(logs)


def seeds():
    later = bytes([WAIT, 1, CHANGE, 0, 0, WAIT, 2, CANCEL, 0])
    for path in PATHS:
        for query in QUERIES:
            target = piece(f"/west/west/{path}?{query}".encode())
            yield bytes([ASK, 0, *target, 0]) + later
        yield bytes([KNOW, 1, ASK, 0, *target, 0, WAIT, 3, REVOKE, ASK, 0, *target, 0])
        yield bytes([ASK, *piece(b"POST"), *target, 0, ASK, 0, *target, *piece(b"Bearer other")])
