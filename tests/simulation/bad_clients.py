"""Clients that break the protocol, each in its own way, and the answers that they must get.

The other guarantees are still checked: these clients must not affect any other client.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from peerd.limits import ACK_OVERDUE_S, NAMES_PER_STREAM, PEER_METADATA_CHARACTERS, TYPES_PER_STREAM
from peerd.model.resource import ADDRESS, AUTHORIZATION, DELTA_METHOD, FEDERATED_SERVICE, PEER_INFO
from peerd.peering.core.messages import HEARTBEAT_METHOD, SYNC_NAME, Hello, decode_sync, offer
from peerd.peering.core.resources import decode_peer_info
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed
from peerd.xds.core.messages import Node, delta_request, parse_delta_response
from peerd.xds.core.protobuf import numbered_field
from tests.simulation.cluster import IDENTITY
from tests.simulation.guarantees import REFUSAL
from tests.simulation.history import Violation
from tests.simulation.loop import EPOCH
from tests.simulation.network import SimChannel
from tests.simulation.replica import PEER_PORT, XDS_PORT

_SILENT_SECONDS = 45.0
_LOOKS_SECONDS = 20.0  # the server checks open streams within this time, including a margin

_GARBAGE = b"\xff\xff\xff\xff"
_NODE = Node("ztunnel~10.0.0.9~stranger.istio-system~x")
_HELLO = Hello("stranger", "stranger-1", "", "none").metadata()


@dataclass(frozen=True)
class BadClient:
    """A client's behaviour, and the status that must end its stream. With None, the stream must stay open."""

    name: str
    port: int
    act: Callable
    status: StatusCode | None
    within: float = 5.0
    method: str = DELTA_METHOD
    metadata: Mapping[str, str] | None = None
    identity: str = IDENTITY
    costly: bool = False  # too slow to run in every history, so only a scenario runs this client


def _sends(*messages):
    async def act(stream):
        for message in messages:
            await stream.send(message)

    return act


async def _refuses_all(stream):
    """Send NACKs, old nonces and unknown types: the stream must survive."""
    await stream.send(delta_request(AUTHORIZATION, node=_NODE))
    await stream.send(delta_request("type.googleapis.com/of.tomorrow"))
    answered = set()
    for _ in range(2):
        response = parse_delta_response(await stream.receive())
        answered.add(response.type_url)
        await stream.send(delta_request(response.type_url, nonce="stale"))
        await stream.send(delta_request(response.type_url, nonce=response.nonce, error="shop/none: no; more"))
    if "type.googleapis.com/of.tomorrow" not in answered:
        raise Violation(REFUSAL, "a client that asked for an unknown type was not answered")


async def _settled(stream, type_url):
    """Acknowledge responses until the type's `@sync` arrives. Return its digest and the previous payload."""
    payload = b""
    while (message := await stream.receive()) is not None:
        response = parse_delta_response(message)
        await stream.send(delta_request(response.type_url, nonce=response.nonce))
        for resource in response.resources:
            if resource.name == SYNC_NAME and response.type_url == type_url:
                return decode_sync(resource.payload).digest, payload
            payload = resource.payload
    raise StreamClosed(StatusCode.OK)


async def _begins_again(stream):
    """Subscribe to one type repeatedly, with every kind of request and in every state of the subscription.

    The protocol lets a peer subscribe again at any time.
    """

    def ask(versions):
        return delta_request(FEDERATED_SERVICE, subscribe=("*",), versions=versions)

    await stream.send(delta_request(PEER_INFO, subscribe=("*",), node=_NODE))
    _, payload = await _settled(stream, PEER_INFO)
    await stream.send(ask({}))
    digest, _ = await _settled(stream, FEDERATED_SERVICE)
    lineage = decode_peer_info(payload).lineage
    ways = ({}, {"shop/none": "1"}, offer(lineage, digest), offer(lineage, "another"))
    for first in ways:
        for second in ways:
            stream.burst([ask(first), ask(second)])
            await _settled(stream, FEDERATED_SERVICE)
            if first is ways[-1]:  # the server asks for the versions, but the client subscribes again
                for each in (first, second):
                    await stream.send(ask(each))
                    await _settled(stream, FEDERATED_SERVICE)


_ANSWERS_NOTHING = _sends(delta_request(AUTHORIZATION, node=_NODE), delta_request(ADDRESS))
_TORN_MAP = numbered_field(5, b"\x0a\x09x")  # a truncated entry in the map of versions
_TYPES = [
    delta_request(f"type.googleapis.com/{n}", node=_NODE) for n in range(int(TYPES_PER_STREAM.value) + 1)
]
_NAMES = [f"a/{n}" for n in range(int(NAMES_PER_STREAM.value) + 1)]
_LONG_HELLO = _HELLO | {"peering-cluster": "x" * (int(PEER_METADATA_CHARACTERS.value) + 1)}
_INVALID = StatusCode.INVALID_ARGUMENT

BAD_CLIENTS = (
    BadClient("garbage", XDS_PORT, _sends(_GARBAGE), _INVALID),
    BadClient("no type", XDS_PORT, _sends(delta_request("", node=_NODE)), _INVALID),
    BadClient(
        "torn versions",
        XDS_PORT,
        _sends(delta_request(AUTHORIZATION, node=_NODE), delta_request(ADDRESS) + _TORN_MAP),
        _INVALID,
    ),
    BadClient("many types", XDS_PORT, _sends(*_TYPES), StatusCode.RESOURCE_EXHAUSTED),
    BadClient(
        "many names",
        XDS_PORT,
        _sends(
            delta_request(ADDRESS, subscribe=("*",), unsubscribe=("*",), node=_NODE),
            delta_request(ADDRESS, subscribe=_NAMES),
        ),
        StatusCode.RESOURCE_EXHAUSTED,
        costly=True,
    ),
    BadClient(
        "no answers", XDS_PORT, _ANSWERS_NOTHING, StatusCode.ABORTED, ACK_OVERDUE_S.value + _LOOKS_SECONDS
    ),
    BadClient("refuses all", XDS_PORT, _refuses_all, None),
    BadClient("no metadata", PEER_PORT, _sends(), _INVALID, metadata={}),
    BadClient("long metadata", PEER_PORT, _sends(), _INVALID, metadata=_LONG_HELLO),
    BadClient(
        "wrong identity",
        PEER_PORT,
        _sends(),
        StatusCode.PERMISSION_DENIED,
        identity="spiffe://evil/ns/a/sa/b",
    ),
    BadClient(
        "of another version",
        PEER_PORT,
        _sends(),
        StatusCode.FAILED_PRECONDITION,
        metadata=_HELLO | {"peering-versions": "99"},
    ),
    BadClient("begins again", PEER_PORT, _begins_again, None, within=15.0),
    BadClient("garbage to peers", PEER_PORT, _sends(_GARBAGE), _INVALID),
    BadClient("bad heartbeat", PEER_PORT, _sends(_GARBAGE), _INVALID, method=HEARTBEAT_METHOD),
    BadClient("silent peer", PEER_PORT, _sends(), StatusCode.UNAVAILABLE, _SILENT_SECONDS + _LOOKS_SECONDS),
)


def _admits_no_stranger(replica):
    """While a first link has not answered, the gateway is still open, but the peer port is not."""
    if replica.peerd is None:
        return False
    linked = replica.peerd.linked
    return not linked._admits_all and bool((linked._links and not linked._is_upgrade) or not linked._is_open)


async def visit(client, replica, random, host):
    """Run a bad client against *replica*. Raise a Violation if its stream ends with a wrong status.

    Return False if the replica was disturbed meanwhile, so that the result cannot be judged.
    """
    began = replica.loop.time()
    host.certificate = PeerCertificate((client.identity,), f"{random.getrandbits(64):x}", EPOCH + 1e9)
    channel = SimChannel(host, f"{replica.name}:{client.port}")
    hello = Hello(host.name, host.name, "", "none").metadata() if client.metadata is None else client.metadata
    status, acted, was_closed = None, False, _admits_no_stranger(replica)
    try:
        async with asyncio.timeout(client.within):
            stream = await channel.open(client.method, hello if client.port == PEER_PORT else None)
            await client.act(stream)
            acted = True
            while await stream.receive() is not None:
                pass
            status = StatusCode.OK
    except TimeoutError:
        pass
    except StreamClosed as closed:
        status = closed.code
    finally:
        await channel.close()
    undisturbed = max(replica.disturbed_at, replica.ready_at, replica.cluster.placed_at) < began
    if not (replica.running and undisturbed):
        return False
    is_stranger = client.port == PEER_PORT and (was_closed or _admits_no_stranger(replica))
    if is_stranger and status is StatusCode.PERMISSION_DENIED:
        return True
    if status is not client.status or (status is None and not acted):
        expected, actual = ("no end" if code is None else code.name for code in (client.status, status))
        problem = f"{client.name}: expected {expected} from {replica.name}, but got {actual}"
        raise Violation(REFUSAL, problem)
    return True
