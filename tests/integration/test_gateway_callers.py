"""A real gateway gets unusual callers: lookalike identities, and requests other than a plain CONNECT."""

import asyncio
import time

import pytest
from cryptography import x509
from h2.exceptions import ProtocolError

from peerd.demo.hbone import tunnel_through
from peerd.gateway.revocations import revoked
from peerd.identity import certificate_signer, pem, x509_builder
from peerd.model.identity import placeholder
from peerd.probes.base import ProbeError
from peerd.probes.handshakes import TlsProbe
from peerd.transport.pipes import HboneError, SocketPipe
from peerd.transport.tls import FixedTls, TlsMaterial
from peerd.transport.tunnels import Tunnel
from tests.support.builders import cas
from tests.support.builders.identities import cluster_bundle, material, new_root
from tests.support.logs import json_lines
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.ports import address_block
from tests.support.waiting import until

NAME = "reviews.shop.mesh.internal:80"
DEAD = "dead.shop.mesh.internal:80"
FRONT = "spiffe://cluster.local/ns/web/sa/front"
CONNECT = [(":method", "CONNECT"), (":authority", NAME)]


@pytest.fixture
async def gateway(tmp_path):
    """Return a gateway that routes NAME to a Pod, and DEAD to an address where nothing listens."""
    block = address_block()
    envoy = StaticEnvoy(tmp_path, {NAME: [f"{block}.10"], DEAD: [f"{block}.11"]})
    pod = await asyncio.start_server(lambda _reader, writer: writer.close(), f"{block}.10", 15008)
    async with pod, envoy.running():
        yield envoy


def certified(gateway, *names):
    key = pem.new_key()
    issued = certificate_signer.issue(gateway.ca, key.public_key(), list(names), 3600, time.time())
    chain = pem.write_certificates(issued) + gateway.ca.intermediates_pem
    return TlsMaterial(chain, pem.write_key(key), gateway.ca.roots_pem)


async def answer(gateway, shown, head):
    """Send a request and return the response's status, or 0 if the connection ends without a response."""
    pipe = SocketPipe(*await asyncio.open_connection(*gateway.hbone))
    try:
        http = await tunnel_through(pipe, shown, (GATEWAY_IDENTITY,), "the gateway")
    except HboneError, OSError:
        return 0
    http._state.config.validate_outbound_headers = False
    http._state.config.normalize_outbound_headers = False
    stream = http._state.get_next_available_stream_id()
    tunnel = http._tunnels[stream] = Tunnel(http, stream, NAME, {})
    try:
        http._state.send_headers(stream, head)
        await http.flush()
        async with asyncio.timeout(20):
            return await tunnel.answered()
    except HboneError, OSError, ProtocolError:
        return 0
    finally:
        await http.close()


LOOK_LIKE_OURS = (
    "spiffe://CLUSTER.LOCAL/ns/web/sa/front",
    "spiffe://cluster.local.evil/ns/web/sa/front",
    "spiffe://cluster.loca/ns/web/sa/front",
    "spiffe://cluster.local:80/ns/web/sa/front",
    "spiffe://cluster.local@evil/ns/web/sa/front",
    "spiffe://evil@cluster.local/ns/web/sa/front",
    "spiffe:///ns/web/sa/front",
    "spiffe://cluster.local",
    "SPIFFE://cluster.local/ns/web/sa/front",
    "http://cluster.local/ns/web/sa/front",
    "",
)


async def test_a_lookalike_trust_domain_is_refused(gateway):
    for number, name in enumerate(LOOK_LIKE_OURS, 1):
        san = x509_builder.uri_san(name) if name else x509.DNSName("cluster.local")
        assert await answer(gateway, certified(gateway, san), CONNECT) == 0, name
        await until(lambda number=number: gateway.log.read_text("utf-8").count("no_trust_bundle") >= number)
    assert await answer(gateway, certified(gateway, x509_builder.uri_san(FRONT)), CONNECT) == 200


async def test_several_identities_are_judged_by_the_first(gateway):
    ours, other = x509_builder.uri_san(FRONT), x509_builder.uri_san("spiffe://other.example/ns/web/sa/front")
    assert await answer(gateway, certified(gateway, other, ours), CONNECT) == 0
    assert await answer(gateway, certified(gateway, ours, other), CONNECT) == 200
    await gateway.until_logged(f'"{FRONT},spiffe://other.example/ns/web/sa/front"')


async def test_a_gateway_of_a_ca_that_sets_no_key_usage_admits_that_cas_callers(tmp_path, monkeypatch):
    """istio-csr asks for no key usage, and cert-manager then writes none."""
    add = x509.CertificateBuilder.add_extension

    def add_all_but_key_usage(builder, value, critical):
        return builder if isinstance(value, x509.KeyUsage) else add(builder, value, critical)

    gateway = StaticEnvoy(tmp_path, {})
    longest = ".".join(["a" * 60] * 4)
    gateway.other_pem = ((longest, gateway.ca.roots_pem.decode()),)
    stranger = cluster_bundle(new_root(), "north")
    monkeypatch.setattr(x509.CertificateBuilder, "add_extension", add_all_but_key_usage)

    async def passes(*uris):
        return await answer(gateway, certified(gateway, *map(x509_builder.uri_san, uris)), CONNECT) != 0

    async with gateway.running():
        assert await passes(FRONT)
        assert await passes(f"spiffe://{longest}/ns/web/sa/front")
        for name in filter(None, LOOK_LIKE_OURS):
            assert not await passes(name), name
        assert not await passes("spiffe://other.example/ns/web/sa/front", placeholder("cluster.local"))
        assert await answer(gateway, material(stranger, FRONT, roots=gateway.ca.roots_pem), CONNECT) == 0


async def test_a_probe_names_the_missing_key_usage_for_which_a_gateway_refuses_it(gateway, monkeypatch):
    add = x509.CertificateBuilder.add_extension
    monkeypatch.setattr(
        x509.CertificateBuilder,
        "add_extension",
        lambda to, value, critical: to if isinstance(value, x509.KeyUsage) else add(to, value, critical),
    )
    probe = TlsProbe(FixedTls(certified(gateway, x509_builder.uri_san(FRONT))))
    with pytest.raises(ProbeError, match="no key usage"):
        await probe.handshake(*gateway.hbone)


async def test_a_revoked_certificate_is_refused(tmp_path, monkeypatch):
    gateway = StaticEnvoy(tmp_path, {NAME: ["127.0.0.1"]})
    gateway.revoked, _ = revoked(cas.revocations(gateway.ca, 1, 2000))
    good = material(gateway.ca, FRONT)
    monkeypatch.setattr(x509, "random_serial_number", lambda: 2000)
    stolen = material(gateway.ca, FRONT)
    async with gateway.running():
        assert await answer(gateway, stolen, [*CONNECT, ("x-peerd-serials", ",3,")]) == 403
        assert await answer(gateway, good, CONNECT) == 503  # no Pod answers for this name
        await gateway.until_logged('"code":503')
        assert [each["route"] for each in json_lines(gateway.log)] == ["revoked", "exported"]


REQUESTS = (
    ([*CONNECT[:1], (":protocol", "websocket"), (":scheme", "https"), (":path", "/"), CONNECT[1]], 403),
    ([*CONNECT[:1], (":protocol", "connect-udp"), (":scheme", "https"), (":path", "/"), CONNECT[1]], 404),
    ([*CONNECT[:1], (":protocol", "connect-ip"), (":scheme", "https"), (":path", "/"), CONNECT[1]], 403),
    ([*CONNECT[:1], (":scheme", "https"), (":path", "/"), CONNECT[1]], 0),
    ([*CONNECT, CONNECT[1]], 0),
    ([*CONNECT[:1], ("host", NAME)], 0),
    ([(":method", "connect"), CONNECT[1]], 0),
    ([*CONNECT, ("transfer-encoding", "chunked")], 0),
    ([*CONNECT[:1], (":authority", f"user@{NAME}")], 0),
    ([*CONNECT[:1], (":authority", f"{NAME}\0")], 0),
    ([*CONNECT[:1], (":authority", f"{NAME} ")], 0),
    ([*CONNECT, ("baggage", "a\r\nx-other: b")], 0),
    ([*CONNECT, ("baggage", b"k8s=\xff\xfe\x01")], 0),
    ([*CONNECT[:1], (":authority", "a_b.shop.mesh.internal:80")], 404),
    ([*CONNECT[:1], (":authority", "reviews.shop.mesh.internal:70000")], 503),
    ([*CONNECT[:1], (":authority", "a." * 2_000 + "b:80")], 503),
    (CONNECT, 200),
)


async def test_only_a_plain_connect_is_forwarded(gateway):
    for head, status in REQUESTS:
        before, new = len(json_lines(gateway.log)), []
        assert await answer(gateway, material(gateway.ca, FRONT), head) == status, head
        async with asyncio.timeout(60):
            while not any(entry.get("code") == status for entry in new):
                await asyncio.sleep(0.05)
                new = json_lines(gateway.log)[before:]
        assert {entry["code"] for entry in new if "code" in entry} == {status}, head
        assert any("dst.hbone_addr" in entry for entry in new) == (status == 200), head


async def test_a_caller_cannot_tell_the_gateway_how_to_behave(gateway):
    """A caller's `x-envoy-*` headers neither change the number of attempts nor create new statistics."""
    headers = [
        ("x-envoy-max-retries", "9"),
        ("x-envoy-retry-on", "connect-failure"),
        ("x-envoy-internal", "true"),
        ("x-forwarded-for", "10.0.0.1"),
        ("x-envoy-upstream-alt-stat-name", "chosen-by-caller"),
        ("baggage", '"}\\{"src.identity":"spiffe://evil'),
    ]
    own = material(gateway.ca, FRONT)
    assert await answer(gateway, own, [(":method", "CONNECT"), (":authority", DEAD), *headers]) == 503
    await gateway.until_logged('"code":503')
    (entry,) = [each for each in json_lines(gateway.log) if each.get("code") == 503]
    assert (entry["attempts"], entry["src.identity"]) == (4, FRONT)
    assert await gateway.counter("envoy_http_downstream_rq_total") > 0
    assert "chosen-by-caller" not in await gateway.statistics()
