"""The tests reach each limit of a gateway's Envoy, and check the metric that the manual names."""

import asyncio
import contextlib

import pytest
from hyperframe.frame import DataFrame, HeadersFrame, PingFrame, PriorityFrame, RstStreamFrame

from peerd import limits
from peerd.demo.hbone import Caller
from peerd.gateway import envoy_clusters, envoy_overload
from peerd.limits import Limit
from peerd.model.bridge import ANY, Callers, Way
from peerd.model.gateway_config import GatewayBridge
from peerd.transport.pipes import HboneError
from peerd.transport.tunnels import RefusedError
from tests.support.builders.identities import material
from tests.support.rigs import plain_tunnels
from tests.support.rigs.envoys import StaticEnvoy
from tests.support.rigs.gateways import GATEWAY_IDENTITY
from tests.support.rigs.one_pod import with_pod
from tests.support.rigs.ports import address_block
from tests.support.waiting import cancel, until

HOST = "reviews.shop.mesh.internal"
NAME = f"{HOST}:80"
REVIEWS = "spiffe://cluster.local/ns/shop/sa/reviews"
FRONT = "spiffe://cluster.local/ns/web/sa/front"


def lower(monkeypatch, module, name, value):
    limit: Limit = getattr(limits, name)
    monkeypatch.setattr(module, name, limit._replace(value=value))


def running(directory):
    return with_pod(directory, NAME, REVIEWS)


def connected(gateway):
    return plain_tunnels.connected(gateway.hbone, material(gateway.ca, FRONT))


async def raw(http, *frames):
    """Send frames without the h2 library. Ignore errors, because Envoy may have closed the connection."""
    with contextlib.suppress(OSError, HboneError):
        for frame in frames:
            await http._pipe.write(frame)


async def without_end(http, frames):
    """Send *frames* again and again, until a write raises an error."""
    async with asyncio.timeout(60):
        while True:
            await http._pipe.write(frames)


async def test_ordinary_requests_reach_no_limit(tmp_path):
    async with running(tmp_path) as gateway:
        caller = Caller(gateway.hbone, material(gateway.ca, FRONT), GATEWAY_IDENTITY, "east-net")
        for _ in range(100):
            assert await caller.request(NAME, (REVIEWS,), b"hello") == b"hello"
        await caller.close()
        for metric in ("envoy_http_downstream_rq_too_many_premature_resets", "envoy_http2_header_overflow"):
            assert await gateway.counter(metric) == 0


async def short_tunnels(http, count):
    """ztunnel resets a tunnel if its client closes first."""
    for _ in range(count // 50):
        for tunnel in await asyncio.gather(*(http.connect(NAME, {}) for _ in range(50))):
            tunnel.abort()


async def test_a_caller_with_many_short_connections_is_not_cut_off(tmp_path):
    """By default, Envoy allows 1,000 resets, and then 33 a second."""
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await short_tunnels(http, 2500)
        assert await gateway.counter("envoy_http_downstream_cx_protocol_error") == 0


async def test_too_many_resets_of_open_tunnels_end_the_connection(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_RESET_RATE", 1)
    async with running(tmp_path) as gateway, connected(gateway) as http:
        with pytest.raises((HboneError, OSError)):
            await short_tunnels(http, 500)
        await gateway.until_counted("envoy_http_downstream_cx_protocol_error")


async def test_rapid_reset_ends_the_connection(tmp_path):
    async with running(tmp_path) as gateway, connected(gateway) as http:
        headers = http._state.encoder.encode([(":method", "CONNECT"), (":authority", NAME)])
        for number in range(limits.GATEWAY_RESETS.value * 3):
            opened = HeadersFrame(2 * number + 1, data=headers, flags=["END_HEADERS"])
            reset = RstStreamFrame(2 * number + 1, error_code=8)
            await raw(http, opened.serialize() + reset.serialize())
            headers = http._state.encoder.encode([(":method", "CONNECT"), (":authority", NAME)])
            if number % 50 == 0:
                await asyncio.sleep(0.01)
        await gateway.until_counted("envoy_http_downstream_rq_too_many_premature_resets")
        async with asyncio.timeout(60):
            await http.finished()


async def test_many_headers_are_refused(tmp_path):
    async with running(tmp_path) as gateway, connected(gateway) as http:
        with pytest.raises(HboneError):
            await http.connect(
                NAME, {f"x-{number}": "a" for number in range(limits.GATEWAY_HEADERS.value + 1)}
            )
        await gateway.until_counted("envoy_http2_header_overflow")


async def test_long_headers_are_refused(tmp_path):
    """Envoy has no metric for headers that exceed GATEWAY_HEADER_KIB, but it logs the refusal."""
    async with running(tmp_path) as gateway, connected(gateway) as http:
        with pytest.raises(HboneError):
            await http.connect(NAME, {"x-long": "a" * (limits.GATEWAY_HEADER_KIB.value * 1024 + 1)})
        await gateway.until_logged("http2.header_list_size_too_large")


async def test_empty_frames_end_the_connection(tmp_path):
    """GATEWAY_EMPTY_FRAMES: DATA without data."""
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await http.connect(NAME, {})
        await raw(http, *[DataFrame(1).serialize()] * 5)
        await gateway.until_counted("envoy_http2_inbound_empty_frames_flood")


async def test_a_priority_flood_ends_the_connection(tmp_path):
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await http.connect(NAME, {})
        await raw(http, PriorityFrame(1).serialize() * (limits.GATEWAY_PRIORITY_FRAMES.value * 10))
        await gateway.until_counted("envoy_http2_inbound_priority_frames_flood")


async def test_answers_that_nobody_reads_end_the_connection(tmp_path):
    """GATEWAY_CONTROL_FRAMES: endless pings."""
    async with running(tmp_path) as gateway, connected(gateway) as http:
        ping = PingFrame(0, opaque_data=b"12345678").serialize()
        http._runner.cancel()  # the test does not read the answers
        with pytest.raises(ConnectionError):
            await without_end(http, ping * limits.GATEWAY_CONTROL_FRAMES.value)
        await gateway.until_counted("envoy_http_downstream_cx_destroy_local")


async def test_a_tunnel_without_a_byte_ends(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_IDLE_TUNNEL_S", 1)
    async with running(tmp_path) as gateway, connected(gateway) as http:
        tunnel = await http.connect(NAME, {})
        with contextlib.suppress(HboneError):
            async with asyncio.timeout(60):
                assert await tunnel.read() == b""
        await gateway.until_counted("envoy_http_downstream_rq_idle_timeout")


async def test_a_connection_without_a_tunnel_ends(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_IDLE_CONNECTION_S", 1)
    async with running(tmp_path) as gateway, connected(gateway):
        await gateway.until_counted("envoy_http_downstream_cx_idle_timeout")


async def test_an_old_connection_takes_no_new_tunnels(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_CONNECTION_AGE_S", 2)
    async with running(tmp_path) as gateway, connected(gateway) as http, asyncio.timeout(60):
        await gateway.until_counted("envoy_http_downstream_cx_max_duration_reached")
        await until(lambda: http.leaving)


async def test_a_bridge_is_accepted_with_the_longest_trust_domain_and_before_its_cluster(tmp_path):
    gateway, domain = StaticEnvoy(tmp_path, {}), ".".join(["a" * 63] * 4)
    gateway.bridges = [GatewayBridge(way, HOST, 80, domain, (Callers(ANY, ANY),)) for way in Way]
    async with gateway.running():
        assert await gateway.counter("envoy_listener_manager_lds_update_success") == 1


async def test_unfinished_headers_time_out(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_HEAD_S", 1)
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await http.connect(
            NAME, {}
        )  # finish the opening frames first: no other frame may follow unfinished headers
        headers = http._state.encoder.encode([(":method", "CONNECT"), (":authority", NAME)])
        await raw(http, HeadersFrame(3, data=headers).serialize())
        await gateway.until_counted("envoy_http_downstream_rq_header_timeout")


async def test_an_unfinished_handshake_times_out(tmp_path, monkeypatch):
    lower(monkeypatch, limits, "GATEWAY_HANDSHAKE_S", 1)
    async with running(tmp_path) as gateway:
        reader, writer = await asyncio.open_connection(*gateway.hbone)
        async with asyncio.timeout(60):
            assert await reader.read() == b""
        writer.close()
        await writer.wait_closed()
        await gateway.until_counted("envoy_listener_downstream_cx_transport_socket_connect_timeout")


async def third_is_refused(gateway):
    """Return whether Envoy refuses a third connection while two are open, but still accepts a probe."""
    with contextlib.suppress(HboneError, OSError):  # earlier connections may still count against the limit
        async with connected(gateway), connected(gateway):
            try:
                async with connected(gateway):
                    return False
            except HboneError, OSError:
                _, writer = await asyncio.open_connection(gateway.hbone[0], 15021)
                writer.close()
                await writer.wait_closed()
                return True
    return False


async def test_connections_above_the_limit_are_not_accepted(tmp_path, monkeypatch):
    """Probes and scrapes still work at the limit."""
    lower(monkeypatch, envoy_overload, "GATEWAY_CONNECTIONS", 2)
    async with running(tmp_path) as gateway:
        # Envoy begins to count connections a moment after its listeners are ready.
        await until(lambda: third_is_refused(gateway))
        await gateway.until_counted("envoy_listener_downstream_global_cx_overflow")


async def test_tunnels_to_one_name_are_bounded(tmp_path, monkeypatch):
    common = envoy_clusters.pb.Cluster.FromString(envoy_clusters._COMMON)
    for field in ("max_connections", "max_pending_requests", "max_requests"):
        getattr(common.circuit_breakers.thresholds[0], field).value = 1
    monkeypatch.setattr(envoy_clusters, "_COMMON", common.SerializeToString())
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await http.connect(NAME, {})
        waiting = asyncio.ensure_future(http.connect(NAME, {}))
        await gateway.until_counted("envoy_cluster_upstream_rq_pending_active")
        with pytest.raises(RefusedError) as refused:
            await http.connect(NAME, {})
        await cancel(waiting)
        await gateway.until_counted("envoy_cluster_upstream_rq_pending_overflow")
        assert refused.value.status == 503


async def test_tunnels_on_one_connection_are_bounded(tmp_path):
    """GATEWAY_STREAMS is announced to every caller."""
    async with running(tmp_path) as gateway, connected(gateway) as http:
        await http.connect(NAME, {})
        assert http._state.remote_settings.max_concurrent_streams == limits.GATEWAY_STREAMS.value
        assert http._state.remote_settings.initial_window_size == limits.GATEWAY_WINDOW_BYTES.value


async def test_a_far_end_that_does_not_read_stops_the_sender(tmp_path):
    """GATEWAY_BUFFER_BYTES, GATEWAY_POD_BUFFER_BYTES and GATEWAY_WINDOW_BYTES bound what Envoy buffers."""
    sent = 0
    accepted: list[asyncio.StreamWriter] = []

    block = address_block()
    gateway = StaticEnvoy(tmp_path, {NAME: [f"{block}.10"]})
    server = await asyncio.start_server(lambda _reader, writer: accepted.append(writer), f"{block}.10", 15008)
    await gateway.start()
    try:
        async with connected(gateway) as http:
            tunnel = await http.connect(NAME, {})
            with contextlib.suppress(TimeoutError):
                while True:  # until a send times out, which shows that the sender is blocked
                    await asyncio.wait_for(tunnel.write(b"a" * 65_536), 3)
                    sent += 65_536
    finally:
        await gateway.stop()
        server.close()
        for writer in accepted:
            writer.close()
        await asyncio.gather(*(each.wait_closed() for each in accepted), return_exceptions=True)
    # Envoy takes up to two windows. Its TCP buffers, the kernel's and those of the far end come on top.
    assert (
        1024 * 1024
        < sent
        < 2 * limits.GATEWAY_WINDOW_BYTES.value
        + 2 * limits.GATEWAY_BUFFER_BYTES.value
        + 2 * limits.GATEWAY_POD_BUFFER_BYTES.value
        + 4 * limits.GATEWAY_SOCKET_BYTES.value
        + (2 << 20)
    )
