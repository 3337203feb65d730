"""The real transport with sockets: certificates, replaced tokens, lines that arrive in pieces, and limits."""

import asyncio
import json
import socket
import tempfile
from contextlib import aclosing, asynccontextmanager, closing
from pathlib import Path

import pytest
from aiohttp import web

from peerd import limits
from peerd.kube import http
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.kubeconfig import CredentialsError
from peerd.kube.messages import read_event, read_page
from tests.support.apiserver import keys, kubeconfig
from tests.support.fakes.balancer import copy
from tests.support.fakes.http_server import serving
from tests.support.waiting import cancel


@pytest.fixture(scope="module")
def certificates():
    root = Path(tempfile.mkdtemp())
    keys.write(root)
    return root


class Rig:
    def __init__(self, certificates, directory):
        self.certificates, self.config = certificates, directory / "config"

    def server(self, handler):
        return serving({"/{path:.*}": handler}, keys.server_context(self.certificates))

    @asynccontextmanager
    async def transport(self, url, *, ca=None, context="main", **user):
        cluster = {"server": url, "certificate-authority": str(ca or self.certificates / "ca.pem")}
        kubeconfig.write(self.config, {context: (cluster, user or {"token": "secret"})})
        credentials = Credentials(str(self.config), context if context != "main" else "")
        await credentials.load()
        transport = HttpTransport(credentials)
        try:
            yield transport
        finally:
            await transport.close()

    @asynccontextmanager
    async def connected(self, handler, **user):
        async with self.server(handler) as url, self.transport(url, **user) as transport:
            yield transport


@pytest.fixture
def rig(certificates, tmp_path):
    return Rig(certificates, tmp_path)


async def all_lines(transport):
    async with aclosing(transport.stream("/watch", query={"watch": "true"})) as stream:
        return [line async for lines in stream for line in lines]


async def test_a_deeply_nested_object_leaves_a_list_and_a_watch_readable(rig):
    deep = b'{"f:\\"]":[' * 2_500 + b"]}" * 2_500
    tenants = b'{"status":%b,"metadata":{"name":"{[","resourceVersion":"1"}}' % deep

    async def handler(request):
        if request.query:
            return await stream(request, b'{"type":"ADDED","object":%b}\n' % tenants)
        items = b'{"items":[%b,{"metadata":{"name":"b"}}],"metadata":{"resourceVersion":"2"}}' % tenants
        return web.Response(body=items, content_type="application/json")

    async with rig.connected(handler) as transport:
        page = read_page((await transport.request("GET", "/list")).body)
        (line,) = await all_lines(transport)
    assert [event.head.key.name for event in page.items] == ["{[", "b"]
    assert read_event(line).head.key.name == "{["


def read_again(transport):
    """Make the transport read its token again, as if a minute had passed."""
    transport._credentials._loaded_at = -60.0


async def stream(request, *pieces):
    response = web.StreamResponse()
    await response.prepare(request)
    for piece in pieces:
        await response.write(piece)
    return response


async def answer(_request):
    return web.Response(body=b"{}")


async def test_a_request_carries_method_query_body_and_token(rig):
    received = {}

    async def handler(request):
        headers = [request.headers[name] for name in ("Content-Type", "Authorization", "Accept-Encoding")]
        received.update(method=request.method, path=request.path, query=dict(request.query), headers=headers)
        received["body"] = await request.read()
        return web.Response(status=409, body=b"{}", headers={"Retry-After": "7"})

    merge = "application/merge-patch+json"
    async with rig.connected(handler) as transport:
        response = await transport.request(
            "PATCH", "/api/v1/x", query={"a": "b=c&d"}, body=b"{}", content_type=merge
        )
    assert (response.status, response.body, response.retry_after) == (409, b"{}", 7.0)
    assert received == {
        "method": "PATCH",
        "path": "/api/v1/x",
        "query": {"a": "b=c&d"},
        "body": b"{}",
        "headers": [merge, "Bearer secret", "identity"],
    }


@pytest.mark.parametrize(
    "pieces",
    [
        [b"one\ntwo\nthree\n"],
        [b"o", b"ne", b"\n", b"two\nth", b"ree\n"],
        [b"one\n\n\ntwo\nthree"],  # blank lines are ignored, and the last line needs no newline
    ],
)
async def test_a_stream_is_split_into_lines_wherever_the_pieces_end(rig, pieces):
    async def handler(request):
        return await stream(request, *pieces)

    async with rig.connected(handler) as transport:
        assert await all_lines(transport) == [b"one", b"two", b"three"]


async def test_a_refused_stream_raises_before_its_first_line(rig):
    status = {"kind": "Status", "reason": "Expired", "message": "too old resource version"}

    async def handler(_request):
        return web.json_response(status, status=410)

    async with rig.connected(handler) as transport:
        with pytest.raises(ApiError, match="410 Expired: too old resource version") as raised:
            await all_lines(transport)
        assert raised.value.status == 410


@pytest.mark.parametrize("size", [1, 7, 1000])
async def test_pods_arrive_as_protobuf_and_are_split_by_length(rig, size):
    events = [b"first\n", b"", b"x" * 300]
    sent = b"".join(len(event).to_bytes(4) + event for event in events)

    async def handler(request):
        assert request.headers["Accept"].startswith("application/vnd.kubernetes.protobuf,")
        kind = "application/vnd.kubernetes.protobuf;stream=watch"
        response = web.StreamResponse(headers={"Content-Type": kind})
        await response.prepare(request)
        for start in range(0, len(sent), size):
            await response.write(sent[start : start + size])
        return response

    async with (
        rig.connected(handler) as transport,
        aclosing(transport.stream("/api/v1/pods", query={})) as received,
    ):
        assert [event async for batch in received for event in batch] == events


async def test_a_broken_stream_raises_an_error(rig):
    async def handler(request):
        response = await stream(request, b"one\ntw")
        request.transport.abort()
        return response

    async with rig.connected(handler) as transport:
        with pytest.raises(ApiUnreachableError):
            await all_lines(transport)


@pytest.mark.parametrize("cancelled", [False, True], ids=["closed", "cancelled"])
async def test_a_stream_that_nobody_reads_any_more_leaves_no_connection(rig, cancelled):
    reading, ended = asyncio.Event(), asyncio.Event()

    async def handler(request):
        response = await stream(request)
        try:
            while True:
                await response.write(b"line\n")
                await asyncio.sleep(0.01)
        finally:
            ended.set()

    async def read():
        async with aclosing(transport.stream("/watch", query={})) as received:
            async for lines in received:
                assert set(lines) == {b"line"}
                reading.set()
                if not cancelled:
                    return

    async with rig.connected(handler) as transport:
        task = asyncio.ensure_future(read())
        await asyncio.wait_for(reading.wait(), 30)
        if cancelled:
            task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await asyncio.wait_for(ended.wait(), 30)


async def test_no_connection_outlives_the_transport_if_the_server_ignores_the_tls_shutdown(rig):
    """aiohttp starts a shutdown after a cancelled request, and at the end of each port-forward."""
    asked, ended = asyncio.Event(), asyncio.Event()

    async def handler(_request):
        asked.set()
        await asyncio.Event().wait()

    async def relay(reader, writer):
        """Forward nothing to the server after the request."""
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", int(url.rpartition(":")[2]))
        with closing(writer), closing(far_writer):
            answers = asyncio.ensure_future(copy(far_reader, writer))
            while data := await reader.read(65536):
                far_writer.write(b"" if asked.is_set() else data)
            answers.cancel()
        ended.set()

    async with rig.server(handler) as url, await asyncio.start_server(relay, "127.0.0.1") as server:
        async with rig.transport(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}") as transport:
            request = asyncio.ensure_future(transport.request("GET", "/slow"))
            await asyncio.wait_for(asked.wait(), 30)
            await cancel(request)
        await asyncio.wait_for(ended.wait(), 20)  # asyncio itself gives up after 30 s


async def test_servers_that_do_not_answer_or_have_another_ca_are_unreachable(rig, tmp_path):
    async def slow(_request):
        await asyncio.sleep(60)

    async with rig.connected(slow) as transport:
        with pytest.raises(ApiUnreachableError, match="Timeout"):
            await transport.request("GET", "/slow", timeout=0.1)
    async with rig.transport("https://127.0.0.1:1") as transport:
        with pytest.raises(ApiUnreachableError, match=r"127\.0\.0\.1:1"):
            await transport.request("GET", "/")
    other = tmp_path / "other"
    other.mkdir()
    keys.write(other)
    async with rig.server(answer) as url, rig.transport(url, ca=other / "ca.pem") as transport:
        with pytest.raises(ApiUnreachableError, match=r"(?i)certificate verify failed"):
            await transport.request("GET", "/")


async def test_a_refused_token_is_read_again_at_once(rig, tmp_path):
    valid = "second"

    async def handler(request):
        if request.headers["Authorization"] != f"Bearer {valid}":
            return web.json_response({"reason": "Unauthorized"}, status=401)
        return web.Response(body=b"line\n")

    token = tmp_path / "token"
    token.write_text("first")
    async with rig.connected(handler, tokenFile=str(token)) as transport:
        token.write_text("second")
        read_again(transport)
        assert (await transport.request("GET", "/")).status == 200
        valid = "third"
        token.write_text("third")
        read_again(transport)
        assert await all_lines(transport) == [b"line"]
        valid = "fourth"
        read_again(transport)
        assert (await transport.request("GET", "/")).status == 401


async def test_a_client_certificate_can_replace_the_token(rig, certificates):
    async def handler(request):
        peer = request.transport.get_extra_info("peercert")
        return web.json_response([name[0][1] for name in peer["subject"]])

    files = {"client-certificate": "admin.pem", "client-key": "admin.key"}
    user = {field: str(certificates / name) for field, name in files.items()}
    async with rig.connected(handler, **user) as transport:
        assert "admin" in json.loads((await transport.request("GET", "/")).body)


async def test_a_context_of_the_kubeconfig_can_be_named(rig):
    async with rig.transport("https://h", context="other") as transport:
        assert transport._credentials.host == "https://h"
    with pytest.raises(CredentialsError, match=f"kubeconfig {rig.config}: .*absent"):
        await Credentials(str(rig.config), "absent").load()


@pytest.mark.parametrize("content", [None, "", "- a", "{", "a: b"])
async def test_an_invalid_kubeconfig_is_named(tmp_path, content):
    config = tmp_path / "config"
    if content is not None:
        config.write_text(content)
    with pytest.raises(CredentialsError, match=f"kubeconfig {config}: "):
        await Credentials(str(config)).load()


async def test_a_pod_finds_its_server_by_its_service_account(rig, certificates, tmp_path, monkeypatch):
    async def handler(request):
        valid = request.headers["Authorization"] == f"Bearer {token.read_text()}"
        return web.Response(status=200 if valid else 401)

    token = tmp_path / "token"
    token.write_text("first")
    with pytest.raises(CredentialsError, match="service account of this Pod"):
        await Credentials().load()
    async with rig.server(handler) as url:
        host, _, port = url.removeprefix("https://").partition(":")
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
        monkeypatch.setattr("peerd.kube.access._ACCOUNT", tmp_path)
        (tmp_path / "ca.crt").write_text((certificates / "ca.pem").read_text())
        credentials = Credentials()
        await credentials.load()
        transport = HttpTransport(credentials)
        assert (await transport.request("GET", "/")).status == 200
        token.write_text("second")
        read_again(transport)
        assert (await transport.request("GET", "/")).status == 200
        token.write_text("third")
        monkeypatch.setattr("peerd.kube.access._TOKEN_SECONDS", 0)
        async with await credentials.request("GET", "/") as response:  # without a refusal first
            assert response.status == 200
        await transport.close()


async def test_endless_lines_and_answers_are_cut_off(rig, monkeypatch):
    changed = (limits.API_LINE_BYTES, limits.API_ANSWER_BYTES)
    monkeypatch.setattr(http, "API_LINE_BYTES", changed[0]._replace(value=100_000))
    monkeypatch.setattr(http, "API_ANSWER_BYTES", changed[1]._replace(value=100_000))
    before = [limits.hits(limit) for limit in changed]

    async def handler(request):
        response = await stream(request)
        while True:
            await response.write(b"x" * 10_000)

    async with rig.connected(handler) as transport:
        with pytest.raises(ApiUnreachableError, match="a line of more than 100000 bytes"):
            await all_lines(transport)
        with pytest.raises(ApiUnreachableError, match="more than 100000 bytes"):
            await transport.request("GET", "/list")
    assert [limits.hits(limit) for limit in changed] == [count + 1 for count in before]


async def test_a_ca_without_key_identifiers_is_accepted(rig):
    """EKS has such a CA, and Python refuses it by default."""
    async with rig.server(answer) as url, rig.transport(url) as transport:
        assert (await transport.request("GET", "/api/v1/x")).status == 200


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="needs Linux")
async def test_the_kernel_ends_a_dead_connection_within_30_seconds(rig):
    looked = asyncio.Event()

    async def handler(request):
        response = web.StreamResponse()
        await response.prepare(request)
        await looked.wait()
        return response

    async with (
        rig.connected(handler) as transport,
        await transport._credentials.request("GET", "/") as answer,
    ):
        option = answer.connection.transport.get_extra_info("socket").getsockopt
        looked.set()
        assert option(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        idle = option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE)
        assert idle < option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) / 1000 < 30
        await answer.read()
