"""How many peers are served at once, and the size of messages to them."""

import asyncio

import msgspec
import pytest
from structlog.testing import capture_logs

from peerd.api.envoy.discovery_pb2 import DeltaDiscoveryRequest
from peerd.app.parts import SystemClock
from peerd.limits import PEER_FRAME_BYTES, PEER_REPLICAS, PEERS_INBOUND, hits
from peerd.model.audience import Audience
from peerd.model.federation import PeerInfo, RemotePeer
from peerd.model.identity import parse_spiffe_id
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import DELTA_METHOD, FEDERATED_SERVICE, SEGMENT
from peerd.peering.access import PeerAuthorizer
from peerd.peering.core.heartbeat import heartbeat_rules
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello
from peerd.peering.server import PeerService
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed
from peerd.xds.core.messages import delta_request, parse_delta_response
from tests.support.builders.mesh_certs import PEERD
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.rigs.peering import inbound, service
from tests.support.rigs.streams import ending
from tests.support.waiting import until

CERTIFICATE = PeerCertificate((PEERD,), "0" * 64, 2e9)


class West:
    def __init__(self):
        self.network = MemoryNetwork()
        self.authorizer = accepted = PeerAuthorizer(lambda: parse_spiffe_id(PEERD), "west")
        self.service = PeerService(authorizer=accepted, clock=SystemClock(), epoch="e", lineage="lineage")
        self.service.commit_info(PeerInfo("west", "west-net", "cluster.local", "lineage"))
        self.service.sources_synced()
        self.server = MemoryServer(self.network, "west", self.service.handlers(), certificate=CERTIFICATE)

    async def open(self, method, instance, cluster="east", certificate=CERTIFICATE):
        channel = self.network.channel("west", certificate=certificate)
        return await channel.open(method, Hello(cluster, instance).metadata())

    async def dial(self, instance, cluster="east", certificate=CERTIFICATE):
        stream = await self.open(DELTA_METHOD, instance, cluster, certificate)
        await stream.send(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
        return stream

    def served(self):
        return [peer.hello.instance for peer in inbound(self.service)]


@pytest.fixture
async def west():
    cluster = West()
    await cluster.server.start()
    yield cluster
    await cluster.server.close(0)


async def test_a_peer_beyond_the_limit_is_refused_with_a_reason_and_admitted_once_another_leaves(
    west, monkeypatch
):
    monkeypatch.setattr("peerd.peering.shares.PEERS_INBOUND", PEERS_INBOUND._replace(value=2))
    before = hits(PEERS_INBOUND)
    first, second = [await west.dial(name) for name in ("first", "second")]
    assert await first.receive()
    assert await second.receive()
    with pytest.raises(StreamClosed, match="2 peers are being served") as refused:
        await (await west.dial("third")).receive()
    assert refused.value.code is StatusCode.RESOURCE_EXHAUSTED
    assert hits(PEERS_INBOUND) == before + 1
    assert west.served() == ["first", "second"]
    await first.cancel()
    await until(lambda: west.served() == ["second"], pause=0)
    assert await (await west.dial("third")).receive()


def issued(*authorities, serial=1):
    return PeerCertificate((PEERD,), authorities[-1], 2e9, ("root", *authorities), (serial,))


GREEDY = {
    "instances": lambda _number: ("north", issued("north")),
    "cluster ids": lambda number: (f"c{number}", issued("north")),
    "the id of the honest peer": lambda _number: ("east", issued("north")),
    "certificates": lambda number: (f"c{number}", issued("north", serial=number)),
    "CAs below its own": lambda number: (f"c{number}", issued("north", f"sub-{number}")),
    "ids, with a certificate of the same CA": lambda number: (f"c{number}", issued("east", serial=2)),
}


@pytest.mark.parametrize("invented", GREEDY)
async def test_a_peer_that_holds_all_streams_makes_room_for_another(west, monkeypatch, invented):
    monkeypatch.setattr("peerd.peering.shares.PEERS_INBOUND", PEERS_INBOUND._replace(value=4))
    held = [await west.dial(f"r{number}", *GREEDY[invented](number)) for number in range(4)]
    assert all([await each.receive() for each in held])

    assert await (await west.dial("honest", "east", issued("east"))).receive()

    again = await ending(await west.dial("again", *GREEDY[invented](5)))
    assert again.code is StatusCode.RESOURCE_EXHAUSTED
    assert len(west.served()) == 4
    assert "honest" in west.served()


@pytest.mark.parametrize("method", [DELTA_METHOD, HEARTBEAT_METHOD])
async def test_one_certificate_opens_few_streams_for_one_cluster(west, monkeypatch, method):
    monkeypatch.setattr("peerd.peering.shares.PEER_REPLICAS", PEER_REPLICAS._replace(value=2))
    channel = west.network.channel("west", certificate=CERTIFICATE)
    streams = [await channel.open(method, Hello("east", name).metadata()) for name in "abc"]
    assert "2 streams with this certificate are open" in (await ending(streams[-1])).message
    assert await (await west.dial("a", "north")).receive()


@pytest.mark.parametrize("edit", ["pin", "delete"])
async def test_an_edit_of_a_link_ends_the_streams_that_it_no_longer_admits(west, edit):
    other = PeerCertificate(("spiffe://other/ns/istio-system/sa/peerd",), "1" * 64, 2e9)
    link = RemotePeer(ObjectKey("a", "b"), "north", "", ("192.0.2.1",), 1, "other", "istio-system", "peerd")
    assert west.authorizer.configure("a/b", link) is None
    north, east = await west.dial("north", "north", other), await west.dial("east")
    assert await north.receive()
    assert await east.receive()

    edited = msgspec.structs.replace(link, issuer="2" * 64) if edit == "pin" else None
    west.service.authorize_again(west.authorizer.configure("a/b", edited))

    assert (await ending(north)).code is StatusCode.PERMISSION_DENIED
    assert west.served() == ["east"]


async def test_a_new_trust_domain_or_segment_ends_what_is_served(west):
    changed = {"trust_domain": "acme.example", "segment": "acme"}
    for field, value in changed.items():
        stream = await west.dial(field)
        assert await stream.receive()
        west.service.commit_info(PeerInfo("west", "west-net", "cluster.local", "lineage", version="newer"))
        assert west.served() == [field], "a new version alone ends no stream"
        info = {"trust_domain": "cluster.local", field: value}
        west.service.commit_info(PeerInfo("west", "west-net", lineage="lineage", **info))
        with pytest.raises(StreamClosed, match=r"this cluster's .* changed"):
            await stream.receive()
        west.service.commit_info(PeerInfo("west", "west-net", "cluster.local", "lineage"))


async def test_a_large_answer_is_cut_into_messages(west):
    identities = tuple(f"spiffe://cluster.local/ns/shop/sa/{'x' * 50}{n}" for n in range(100))
    names = [f"s{number}" for number in range(300)]
    exports = [service(name, identities=identities) for name in names]
    west.service.commit([(each.resource_name, each) for each in exports])
    stream = await west.dial("one")
    sizes, received = [], set()
    while len(received) < len(names):
        message = await stream.receive() or b""
        response = parse_delta_response(message)
        sizes.append(len(message))
        received |= {each.name for each in response.resources if each.name.startswith("shop/")}
        await stream.send(delta_request(FEDERATED_SERVICE, nonce=response.nonce))
    assert received == {f"shop/{name}" for name in names}
    assert sum(sizes) > 2 * PEER_FRAME_BYTES.value
    assert max(sizes) < 1.1 * PEER_FRAME_BYTES.value


async def test_draining_ends_open_and_new_streams_with_ok(west):
    stream = await west.dial("one")
    for _ in range(2):  # an empty answer, and `@sync`
        assert await stream.receive()
    west.service.drain()
    assert await stream.receive() is None
    assert await (await west.dial("two")).receive() is None
    assert west.served() == []


async def test_an_invalid_request_ends_the_stream_and_the_log_says_why(west):
    stream = await west.dial("one")
    for _ in range(2):  # an empty answer, and `@sync`
        assert await stream.receive()
    with capture_logs() as logs:
        await stream.send(b"\xff")
        with pytest.raises(StreamClosed) as closed:
            await stream.receive()
    assert closed.value.code is StatusCode.INVALID_ARGUMENT
    (entry,) = (entry for entry in logs if entry["event"] == "peer_stream_ended")
    assert entry["reason"] == closed.value.message
    assert entry["cluster"] == "east"


async def test_a_stream_with_an_unreadable_digest_is_refused(west):
    stream = await west.open(DELTA_METHOD, "one")
    request = DeltaDiscoveryRequest.FromString(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
    request.initial_resource_versions.append(b"\xff")
    await stream.send(request.SerializeToString())
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    assert closed.value.code is StatusCode.INVALID_ARGUMENT


async def test_a_stream_of_heartbeats_ends_when_the_peer_sends_none(west):
    west.service.heartbeat_rules = heartbeat_rules(0.01)
    stream = await west.open(HEARTBEAT_METHOD, "one")
    assert "no heartbeat for 0.03 seconds" in (await ending(stream)).message


async def test_an_ending_stream_gets_nothing_more(west):
    stream = await west.dial("one")
    await stream.send(delta_request(SEGMENT, subscribe=("*",)))
    for _ in range(4):
        assert await stream.receive()
    west.service.commit_info(PeerInfo("west", "west-net", "cluster.local", "lineage", segment="acme"))
    with pytest.raises(StreamClosed, match="this cluster's segment changed"):
        await stream.receive()


async def test_a_peer_that_is_barred_while_our_workloads_are_encoded_gets_nothing(west, monkeypatch):
    waiting, encoded = asyncio.Event(), asyncio.Event()

    async def encode_slowly():
        waiting.set()
        await encoded.wait()

    monkeypatch.setattr(west.service._exports, "encode_workloads", encode_slowly)
    channel = west.network.channel("west", certificate=CERTIFICATE)
    stream = await channel.open(DELTA_METHOD, Hello("east", "a", network="west-net").metadata())
    await stream.send(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
    await waiting.wait()
    west.authorizer.set_importers(Audience(()))
    west.service.authorize_again(lambda _cluster, _identity: True)
    encoded.set()

    with pytest.raises(StreamClosed, match="does not let cluster east import"):
        await stream.receive()


async def test_a_cluster_that_names_its_default_segment_still_announces_it(west):
    west.service.commit_info(PeerInfo("west", "west-net", "cluster.local", "lineage", segment="default"))
    stream = await west.open(DELTA_METHOD, "a")
    await stream.send(delta_request(SEGMENT, subscribe=("*",)))

    assert [each.name for each in parse_delta_response(await stream.receive()).resources] == ["default"]
