"""Open links and gateway streams of whole peerds end when a certificate stops being valid."""

import asyncio
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest
from cryptography import x509

from peerd.identity import ca_create, ca_rotate, own_certificate
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.ca_watch import CaDirectory
from peerd.model.federation import PeerState
from peerd.model.resource import DELTA_METHOD, ROUTE
from peerd.transport.address import split_address
from peerd.transport.base import StreamClosed
from peerd.transport.http2 import Http2Channel
from peerd.transport.tls import TlsMaterial
from peerd.xds.core.messages import Node, delta_request, parse_delta_response
from tests.support.builders import cas
from tests.support.builders.identities import START, cluster_bundle, material, new_root
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.peering import TestTls
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE

GATEWAY = """\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: istio-system}
spec:
  gatewayClassName: istio-eastwest
  listeners: [{name: cross-network, port: 15008, protocol: HBONE, tls: {mode: Passthrough}}]
"""


class East(Cluster):
    """It trusts a second root, `other`. The CA `theirs` is below that root."""

    def __init__(self, directory):
        self.own_root, self.other = new_root(), ca_create.make_root("other", START)
        self.ca = directory / "east"
        ca_create.write_new(self.ca, cas.cluster_files(self.own_root, "east", START))
        ca_rotate.add_root(self.ca, self.other.certificate, time.time())
        self.theirs = cluster_bundle(self.other, "west")
        peer_port, self.gateway_port = unused_ports(2)
        super().__init__("east", directory / "cluster", directory, peer_port)
        self.settings["gateway_addr"] = f"127.0.0.1:{self.gateway_port}"
        self.write("gateway", GATEWAY)

    def issue(self, account, ca=None):
        roots = load_bundle(self.ca, time.time()).roots_pem
        return material(
            ca or self.theirs, f"spiffe://cluster.local/ns/istio-system/sa/{account}", roots=roots
        )

    def revoke(self, *serials):
        (self.ca / "ca-crl.pem").write_bytes(cas.revocations(self.other, *serials))

    async def gateway_stream(self, channel):
        stream = await channel.open(DELTA_METHOD)
        metadata = {"NAMESPACE": "istio-system", "GATEWAY_NAME": "edge"}
        node = Node("router~127.0.0.1~edge.istio-system~istio-system.svc.cluster.local", metadata=metadata)
        await stream.send(delta_request(ROUTE, subscribe=("*",), node=node))
        return stream


@pytest.fixture
async def east(tmp_path, monkeypatch):
    monkeypatch.setattr("peerd.app.trust_watch._INTERVAL", 0.02)
    monkeypatch.setattr(CaDirectory.watch, "__defaults__", (0.02,))
    monkeypatch.setattr("peerd.peering.link.RETRY_FIRST", 0.05)
    cluster = East(tmp_path)
    await cluster.start()
    yield cluster
    await cluster.close()


@pytest.fixture
async def west(east, new_peer):
    """West never checks its open connections, so only east can end them."""
    peer = new_peer("west", Authority("unused"))
    peer.tls.material = east.issue("peerd")
    await peer.start()
    east.link("west", split_address(peer.address)[1])
    await east.until_peer("west", live)
    peer.to_east = peer.link(f"127.0.0.1:{east.peer_port}")
    await peer.until(lambda: live(peer.row(peer.to_east)))
    return peer


def live(row):
    return row.status.state is PeerState.LIVE


def leaf_of(shown):
    return x509.load_pem_x509_certificate(shown.certificate_chain)


ENDS = {
    "a removed root": lambda east, _shown: ca_rotate.remove_root(
        east.ca, east.other.certificate, time.time()
    ),
    "a revoked certificate": lambda east, shown: east.revoke(leaf_of(shown).serial_number),
    "a revoked CA": lambda east, _shown: east.revoke(east.theirs.certificate.serial_number),
}


@pytest.mark.parametrize("cause", ENDS)
async def test_links_end_in_both_directions_and_stay_refused(east, west, cause):
    ENDS[cause](east, west.tls.material)

    row = await east.until_peer(
        "west", lambda row: row.status.state is PeerState.REFUSED and row.attempts > 1
    )
    assert ("revoked" if "revoked" in cause else "does not trust") in row.status.last_error
    await west.until(lambda: not live(west.row(west.to_east)) and west.row(west.to_east).attempts > 1)


async def test_a_link_is_made_again_without_an_error_when_its_certificate_expires(east, west, monkeypatch):
    """Both directions: west's first certificate lasts a day, and its renewed one lasts longer."""
    with monkeypatch.context() as longer:
        longer.setattr(own_certificate, "OWN_TTL", 3 * cas.DAY)
        renewed = own_certificate.identity_certificate(
            east.theirs, "spiffe://cluster.local/ns/istio-system/sa/peerd", time.time()
        )
    west.tls.material = TlsMaterial(renewed.certificate_chain, renewed.private_key, west.tls.material.roots)
    ours, theirs = east.peer("west").status.since, west.row(west.to_east).status.since

    jump(east, monkeypatch)

    row = await east.until_peer("west", lambda row: live(row) and row.status.since > ours)
    await west.until(lambda: live(back := west.row(west.to_east)) and back.status.since > theirs)
    assert row.status.last_error == west.row(west.to_east).status.last_error == ""


def jump(east, monkeypatch):
    """Let the certificates of a day expire, without a change of the time that handshakes use."""
    for streams in east.peerd._trust._open_streams:
        monkeypatch.setattr(streams, "_clock", SimpleNamespace(time=lambda: time.time() + 2 * cas.DAY))


@pytest.mark.parametrize("cause", [*ENDS, "expiry"])
async def test_a_gateway_loses_its_stream_and_is_served_again_with_a_new_certificate(
    east, west, monkeypatch, cause
):
    """Envoy keeps its connection when only a stream ends. It would never show its new certificate."""
    del west  # it is connected, so east's ports are open
    tls = TestTls(east.issue("edge"))
    channel = Http2Channel("127.0.0.1", east.gateway_port, tls=tls)
    try:
        stream = await east.gateway_stream(channel)
        assert await stream.receive()
        first = channel._connection
        jump(east, monkeypatch) if cause == "expiry" else ENDS[cause](east, tls.material)
        async with asyncio.timeout(PATIENCE):
            with suppress(StreamClosed):
                while await stream.receive() is not None:
                    pass

        monkeypatch.undo()
        tls.material = east.issue("edge", load_bundle(east.ca, time.time()))
        assert await (await east.gateway_stream(channel)).receive()
        assert channel._connection is not first
        first.abort()
    finally:
        await channel.close()


async def test_without_an_api_server_the_list_of_the_ca_reaches_a_connected_gateway(east, west):
    del west
    channel = Http2Channel("127.0.0.1", east.gateway_port, tls=TestTls(east.issue("edge")))
    try:
        stream = await east.gateway_stream(channel)
        first = await stream.receive()
        await stream.send(delta_request(ROUTE, nonce=parse_delta_response(first).nonce))
        east.revoke(0x1234ABCD5678)
        async with asyncio.timeout(PATIENCE):
            assert b"1234abcd5678" in await stream.receive()
    finally:
        await channel.close()
