"""A real gateway survives the loss of its control plane, certificate, roots and directory."""

import asyncio
import shutil
from contextlib import asynccontextmanager

import pytest
from cryptography import x509

from peerd.demo.hbone import Caller, tunnel_through
from peerd.gateway.envoy_secrets import write_secrets
from peerd.gateway.envoy_tls import IDENTITY_FILE
from peerd.model.resource import CLUSTER, ENDPOINT
from peerd.transport.pipes import HboneError, SocketPipe
from peerd.transport.tls import TlsMaterial
from tests.support.builders.identities import material
from tests.support.rigs.envoys import identity_of, make_ca, settings
from tests.support.rigs.gateways import GATEWAY_IDENTITY, GatewayCluster, GatewayReplica, call_through
from tests.support.rigs.one_pod import with_pod
from tests.support.waiting import PATIENCE, until

HOST = "reviews.shop.mesh.internal"
NAME = f"{HOST}:80"
REVIEWS = "spiffe://cluster.local/ns/shop/sa/reviews"
FRONT = "spiffe://cluster.local/ns/web/sa/front"


@pytest.fixture
async def west(new_peerd):
    cluster = new_peerd("west", GatewayCluster)
    cluster.own_gateway(1)
    await cluster.deploy("reviews", 10)
    for number in range(5):
        cluster.service(f"other-{number}", 20, first=20 * number + 1)
    await cluster.start()
    await cluster.replica(1)
    return cluster


@asynccontextmanager
async def calling(cluster):
    caller = Caller(cluster.replicas[0].hbone, cluster.front, GATEWAY_IDENTITY, "east-net")
    try:
        yield caller
    finally:
        await caller.close()


def answered(cluster):
    return call_through(cluster.replicas[0], cluster.front, NAME, (REVIEWS,))


def has_acked_everything(cluster):
    rows = {row.type_url: row for each in cluster.peerd.registry for row in each.views()}
    return ENDPOINT in rows and all(row.sent and row.sent == row.acked for row in rows.values())


async def test_a_gateway_keeps_serving_while_peerd_restarts(west):
    """Both open and new connections work while peerd is down. After the restart, peerd sends only changes."""
    first = f"west {west.block}.10 hello".encode()
    async with calling(west) as held:
        assert await held.request(NAME, (REVIEWS,), b"hello") == first
        await west.stop()
        for _ in range(3):
            assert await held.request(NAME, (REVIEWS,), b"hello") == first
            assert await answered(west) == first
        assert west.replicas[0].status() == 200
        await west.deploy("ratings", 20)
        await west.start()
        await until(lambda: has_acked_everything(west), seconds=180)  # Envoy waits up to 30 s to try again
        assert await held.request(NAME, (REVIEWS,), b"hello") == first
    # only one of the seven services was sent
    sent = {url: west.peerd.registry.push_sizes[url].sum for url in (CLUSTER, ENDPOINT)}
    held_by_store = {
        url: sum(
            len(resource.frame)
            for name in west.peerd.store.collection(url).names()
            if (resource := west.peerd.store.collection(url).get(name)) is not None
        )
        for url in sent
    }
    for url, size in sent.items():
        assert 0 < size < held_by_store[url] / 2, url
    await west.deploy("reviews", 11)
    moved = f"west {west.block}.11 hello".encode()
    await until(lambda: answered(west), moved.__eq__, retry=(HboneError, OSError))


async def test_a_replica_that_lost_its_directory_begins_anew(west):
    replica: GatewayReplica = west.replicas[0]
    before = (replica.directory / IDENTITY_FILE).read_text()
    await replica.close()
    shutil.rmtree(replica.directory)
    await replica.start()
    assert await answered(west) == f"west {west.block}.10 hello".encode()
    assert (replica.directory / IDENTITY_FILE).read_text() != before


def serial(certificate):
    text = certificate.encode() if isinstance(certificate, str) else certificate
    return x509.load_pem_x509_certificates(text)[0].serial_number


async def shown(gateway, own):
    """Return the serial number of the gateway's certificate. Raise if our certificate *own* is refused."""
    pipe = SocketPipe(*await asyncio.open_connection(*gateway.hbone))
    http = await tunnel_through(pipe, own, (GATEWAY_IDENTITY,), "the gateway")
    try:
        await (await http.connect(NAME, {})).close()
        leaf = http._pipe._tls.getpeercert(binary_form=True)
        return x509.load_der_x509_certificate(leaf).serial_number
    finally:
        await http.close()


async def test_certificates_are_renewed_under_traffic_and_no_request_fails(tmp_path):
    async with with_pod(tmp_path, NAME, REVIEWS) as gateway:
        own = material(gateway.ca, FRONT)
        given = settings(tmp_path, block=gateway.block)
        held = Caller(gateway.hbone, own, GATEWAY_IDENTITY, "east-net")
        done, ended = 0, asyncio.Event()

        async def ask():
            nonlocal done
            while not ended.is_set():
                assert await held.request(NAME, (REVIEWS,), b"hello") == b"hello"
                assert await call_through(gateway, own, NAME, (REVIEWS,)) == b"hello"
                done += 1

        asking = asyncio.ensure_future(ask())
        try:
            for _ in range(5):
                identity, before = identity_of(gateway.ca, given), done
                assert write_secrets(given, identity)
                async with asyncio.timeout(PATIENCE):
                    while await shown(gateway, own) != serial(identity.chain) or done < before + 2:
                        assert not asking.done()
                        await asyncio.sleep(0.02)
        finally:
            ended.set()
            await asking
            await held.close()


async def test_a_root_that_was_taken_away_admits_nobody_any_more(tmp_path):
    """TLS sessions are not resumed (D42), so the next handshake fails. Open connections stay."""
    async with with_pod(tmp_path, NAME, REVIEWS) as gateway:
        old = gateway.ca
        before = material(old, FRONT)
        held = Caller(gateway.hbone, before, GATEWAY_IDENTITY, "east-net")
        assert await held.request(NAME, (REVIEWS,), b"hello") == b"hello"
        new = make_ca(tmp_path)
        given = settings(tmp_path, block=gateway.block)
        assert write_secrets(given, identity_of(new, given))
        after = material(new, FRONT)
        await until(lambda: shown(gateway, after), retry=(HboneError, OSError))
        # This caller shows a certificate from the old root. It trusts the new root, so that only the gateway
        # can refuse the handshake.
        stranger = TlsMaterial(before.certificate_chain, before.private_key, after.roots)
        with pytest.raises((HboneError, OSError)):
            await shown(gateway, stranger)
        await gateway.until_logged("unable_to_get_local_issuer_certificate")
        assert await held.request(NAME, (REVIEWS,), b"hello") == b"hello"
        await held.close()
