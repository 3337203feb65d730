"""Each service tells the transport what its caller may send: the limit depends on the method and the role."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from peerd.app.parts import SystemClock, SystemNetwork
from peerd.identity.authorisation import Authorisation
from peerd.identity.certificate_service import CertificateService
from peerd.limits import REQUEST_BYTES, SMALL_REQUEST_BYTES, UNTRUSTED_S
from peerd.model.identity import Caller, CallerKind, SpiffeId, parse_spiffe_id
from peerd.model.resource import ADDRESS, DELTA_METHOD, STATE_OF_THE_WORLD_METHOD
from peerd.peering.access import PeerAuthorizer
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello
from peerd.peering.server import PeerService
from peerd.transport.address import split_address
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import Http2Channel
from peerd.transport.tls import FixedTls
from peerd.xds.core.messages import delta_request
from tests.support.builders.mesh_certs import Authority
from tests.support.builders.pods import Pods
from tests.support.rigs.ads import receive, running_ads
from tests.support.rigs.delta import NODE

CERTIFICATE = "/certificate"
PEER = "spiffe://cluster.local/ns/istio-system/sa/peerd"
ZTUNNEL, OPERATOR, TENANT = "istio-system/ztunnel", "istio-system/default", "shop/web"
LARGE = SMALL_REQUEST_BYTES.value + 1


async def authenticate(stream):
    return Caller(CallerKind.WORKLOAD, SpiffeId("cluster.local", *stream.metadata["account"].split("/")))


@asynccontextmanager
async def connected(server, tls=None):
    channel = Http2Channel(*split_address(await server.start()), tls=tls)
    async with asyncio.timeout(60):
        yield channel
    await channel.close()
    await server.close(0)


@asynccontextmanager
async def xds_port():
    rights = Authorisation([ZTUNNEL], "istio-system")
    certificates = CertificateService(None, authenticate, Pods(), [ZTUNNEL], SystemClock())
    async with running_ads(authenticate=authenticate, allowed=rights.allowed, refusal=rights.refusal) as ads:
        handlers = {**ads.service.handlers, CERTIFICATE: certificates.handle}
        async with connected(SystemNetwork().listen("127.0.0.1:0", handlers, None)) as channel:
            yield channel
    certificates.close()


async def refusal(stream, length):
    """Announce a message, but send none of it."""
    await stream.send_body(b"\0" + length.to_bytes(4))
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    return closed.value


@pytest.mark.parametrize(
    ("account", "method", "length"),
    [
        (TENANT, CERTIFICATE, LARGE),
        (ZTUNNEL, CERTIFICATE, LARGE),
        (OPERATOR, STATE_OF_THE_WORLD_METHOD, LARGE),
        (ZTUNNEL, DELTA_METHOD, REQUEST_BYTES.value + 1),
    ],
)
async def test_a_large_request_is_refused_before_it_is_sent(account, method, length):
    async with xds_port() as channel:
        closed = await refusal(await channel.open(method, {"account": account}), length)
    assert closed.code is StatusCode.RESOURCE_EXHAUSTED
    assert f"over the limit of {length - 1}" in closed.message


@pytest.mark.parametrize("account", [TENANT, OPERATOR])
async def test_a_large_subscription_of_an_account_without_rights_is_refused_with_the_real_reason(account):
    async with xds_port() as channel:
        closed = await refusal(await channel.open(DELTA_METHOD, {"account": account}), LARGE)
    assert closed.code is StatusCode.PERMISSION_DENIED
    assert "not a trusted ztunnel account" in closed.message


async def test_a_ztunnel_resumes_with_a_large_request():
    versions = {f"{number:0100}": "1" for number in range(10_000)}
    async with xds_port() as channel:
        stream = await channel.open(DELTA_METHOD, {"account": ZTUNNEL})
        await stream.send(delta_request(ADDRESS, node=NODE, versions=versions))
        assert len((await receive(stream)).removed) == len(versions)


@pytest.mark.parametrize("method", [CERTIFICATE, DELTA_METHOD])
async def test_a_tenants_token_does_not_keep_a_connection_open(monkeypatch, method):
    monkeypatch.setattr("peerd.transport.http2_connection.UNTRUSTED_S", UNTRUSTED_S._replace(value=0.2))
    async with xds_port() as channel:
        with pytest.raises(StreamClosed, match="was lost"):
            await (await channel.open(method, {"account": TENANT})).receive()


async def test_a_peers_heartbeat_must_be_small():
    tls = FixedTls(Authority("east", Authority("root")).leaf(PEER))
    authorizer = PeerAuthorizer(lambda: parse_spiffe_id(PEER), "east")
    service = PeerService(authorizer=authorizer, clock=SystemClock(), epoch="1", lineage="1")
    async with connected(
        SystemNetwork().listen_peers("127.0.0.1:0", service.handlers(), tls), tls
    ) as channel:
        stream = await channel.open(HEARTBEAT_METHOD, Hello("west", "peerd-0").metadata())
        assert (await refusal(stream, LARGE)).code is StatusCode.RESOURCE_EXHAUSTED
