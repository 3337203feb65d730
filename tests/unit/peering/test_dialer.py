"""The dialler connects to the peers named in Gateways. No input makes it give up on a peer for ever."""

import asyncio
import random
from collections import Counter, UserDict

import msgspec
import pytest
from structlog.testing import capture_logs

from peerd.app.parts import SystemClock
from peerd.limits import PEER_ADDRESSES, PEER_DIALS, hits
from peerd.model.audience import Audience
from peerd.model.federation import PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import FEDERATED_SERVICE
from peerd.peering import link
from peerd.peering.core.importer import Importer
from peerd.peering.core.messages import Hello
from peerd.peering.core.session import ResumeState
from peerd.peering.core.validation import LocalCluster
from peerd.peering.dialer import Dialer
from peerd.peering.peers import PeerTable
from peerd.peering.targets import resolve_host
from peerd.transport.base import Channel, PeerCertificate, StatusCode, StreamClosed
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.rigs.peering import link_parts, service
from tests.support.waiting import until

KEY = ObjectKey("istio-system", "west")
REMOTE = RemotePeer(KEY, "west", "net", ("west.test",), 15012, "cluster.local", "istio-system", "peerd")
CERTIFICATE = PeerCertificate(("spiffe://cluster.local/ns/istio-system/sa/peerd",), "0" * 64, 2e9)


@pytest.fixture(autouse=True)
def _no_waiting(monkeypatch):
    monkeypatch.setattr(link, "RETRY_LONGEST", 0.0)


class Dialling:
    """A dialler with the in-memory transport. `moved` is set whenever a row of the peer table changes."""

    def __init__(self, **parts):
        self.network = MemoryNetwork()
        self.moved = asyncio.Event()
        importer = Importer(LocalCluster("east", "istio-system", "lineage"), lambda _changes: None)
        self.table = PeerTable(importer, SystemClock(), lambda _key: self.moved.set())
        shared = link_parts(
            hello=Hello("east", "peerd-0"),
            namespace="istio-system",
            connect=self.connect,
            importer=importer,
            table=self.table,
            clock=SystemClock(),
            source=random.Random(7),
            **parts,
        )
        self.dialer = Dialer(shared)

    def connect(self, host, port):
        return self.network.channel(f"{host}:{port}", certificate=CERTIFICATE)

    async def until(self, state):
        await until(lambda: self.table.state(KEY) is state, changed=self.moved)


async def _silent(stream):
    while await stream.receive() is not None:
        continue


async def _west(network):
    methods = (
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
        "/peerd.peering.v1.PeeringService/Heartbeat",
    )
    server = MemoryServer(
        network, "west.test:15012", dict.fromkeys(methods, _silent), certificate=CERTIFICATE
    )
    await server.start()
    return server


async def _itself(host):
    return [host]


async def test_deleting_a_gateway_ends_its_link_without_an_error():
    dialling = Dialling(resolve=_itself)
    server = await _west(dialling.network)
    with capture_logs() as logs:
        dialling.dialer.configure([(KEY, REMOTE)])
        await dialling.until(PeerState.SYNCING)
        dialling.dialer.configure([(KEY, None)])
        ending = list(dialling.dialer._stopping)
        assert [type(each) for each in await asyncio.gather(*ending, return_exceptions=True)] == [
            asyncio.CancelledError
        ]
    assert dialling.table.snapshot() == ()
    assert [entry["event"] for entry in logs if entry["log_level"] == "error"] == []
    await dialling.dialer.close()
    await server.close(0)


async def test_a_peer_that_dials_us_is_dialled_back_at_once(monkeypatch):
    monkeypatch.setattr(link.Backoff, "next", lambda _self: 3600.0)
    dialling = Dialling(resolve=_itself)
    with capture_logs() as logs:
        dialling.dialer.configure([(KEY, REMOTE)])
        await until(lambda: dialling.table.snapshot()[0].attempts, pause=0)
        server = await _west(dialling.network)
        dialling.dialer.retry_now("north")
        await asyncio.sleep(0.05)
        assert dialling.table.state(KEY) is PeerState.CONNECTING
        dialling.dialer.retry_now("west")
        await dialling.until(PeerState.SYNCING)
    assert [each["event"] for each in logs if each["log_level"] == "warning"] == ["peer_unreachable"]
    await dialling.dialer.close()
    await server.close(0)


async def test_other_tasks_run_while_a_large_resume_is_prepared(monkeypatch):
    """Otherwise, a reconnect to a large peer would delay all clients and heartbeats."""
    turns, read_in, all_read = 0, [], asyncio.Event()

    class Versions(UserDict[str, str]):
        def __getitem__(self, name):
            read_in.append(turns)
            if len(read_in) == len(self):
                all_read.set()
            return super().__getitem__(name)

    versions = Versions({f"shop/web-{number}": "1" for number in range(10_000)})
    resume = ResumeState("west-lineage", {FEDERATED_SERVICE: versions})
    monkeypatch.setattr(Importer, "resume_state", lambda _self, _key: resume)
    dialling = Dialling(resolve=_itself)
    server = await _west(dialling.network)
    dialling.dialer.configure([(KEY, REMOTE)])
    while not all_read.is_set() and turns < 1000:
        turns += 1
        await asyncio.sleep(0)
    await dialling.dialer.close()
    await server.close(0)
    assert all_read.is_set(), "the versions were not prepared before the peer's first answer"
    assert max(Counter(read_in).values()) < len(versions) / 2


@pytest.mark.parametrize("host", ["a..b", "x" * 64 + ".test", ".west"])
async def test_an_invalid_host_name_is_a_resolving_error(host):
    with pytest.raises(OSError, match="not a host name"):
        await resolve_host(host)


async def test_an_unexpected_error_of_a_round_is_logged_and_the_peer_dialled_again():
    asked = asyncio.Queue[str]()

    async def broken(host):
        asked.put_nowait(host)
        raise RuntimeError("a bug")

    dialling = Dialling(resolve=broken)
    with capture_logs() as logs:
        dialling.dialer.configure([(KEY, REMOTE)])
        async with asyncio.timeout(30):
            for _ in range(3):
                await asked.get()
    assert dialling.table.snapshot()[0].status.last_error == "internal error: RuntimeError('a bug')"
    assert "peer_link_failed" in [entry["event"] for entry in logs if entry["log_level"] == "error"]
    await dialling.dialer.close()


async def test_of_a_name_with_many_addresses_the_first_are_tried():
    """A round tries at most PEER_ADDRESSES addresses. The next round starts with the first one again."""
    before = hits(PEER_ADDRESSES)
    many = [f"192.0.2.{number}" for number in range(PEER_ADDRESSES.value + 4)]
    tried = asyncio.Queue[str]()

    async def resolve(_host):
        return many

    dialling = Dialling(resolve=resolve)

    def connect(host, port):
        tried.put_nowait(host)
        return dialling.connect(host, port)  # nobody listens there

    dialling.dialer.parts.connect = connect
    dialling.dialer.configure([(KEY, REMOTE)])
    async with asyncio.timeout(30):
        dialled = [await tried.get() for _ in range(PEER_ADDRESSES.value + 1)]
    assert dialled == [*many[: PEER_ADDRESSES.value], many[0]]
    assert hits(PEER_ADDRESSES) > before
    await dialling.dialer.close()


async def test_only_so_many_connections_are_made_at_once():
    before = hits(PEER_DIALS)
    started, most = 0, 0
    going = asyncio.Event()
    enough = asyncio.Event()
    waiting = 0

    class Slow(Channel):
        async def open(self, method, metadata=None):  # noqa: ARG002 (the interface)
            nonlocal started, most, waiting
            started, waiting = started + 1, waiting + 1
            most = max(most, waiting)
            if waiting == PEER_DIALS.value or started == 2 * PEER_DIALS.value:
                enough.set()
            await going.wait()
            waiting -= 1
            raise StreamClosed(StatusCode.UNAVAILABLE, "not today")

        async def close(self):
            pass

    dialling = Dialling(resolve=_itself)
    dialling.dialer.parts.connect = lambda _host, _port: Slow()
    keys = [ObjectKey("istio-system", f"peer-{number}") for number in range(2 * PEER_DIALS.value)]
    dialling.dialer.configure((key, msgspec.structs.replace(REMOTE, key=key)) for key in keys)
    await enough.wait()
    assert (started, most) == (PEER_DIALS.value, PEER_DIALS.value)
    assert hits(PEER_DIALS) == before + PEER_DIALS.value
    enough.clear()
    going.set()
    await enough.wait()
    assert most == PEER_DIALS.value
    await dialling.dialer.close()


async def test_derivation_is_told_while_a_peer_does_not_let_us_import(new_peer):
    authority = Authority("root")
    east, west = new_peer("east", authority), new_peer("west", authority)
    await east.start()
    await west.start(service("reviews"))
    key = await east.sync_with(west)
    west.authorizer.set_importers(Audience())
    west.service.authorize_again(lambda _cluster, _identity: True)
    await east.until(lambda: east.views[key].barred)
    assert list(east.imports[key]) == ["shop/reviews"]
    west.authorizer.set_importers(None)
    await east.until(lambda: not east.views[key].barred)
