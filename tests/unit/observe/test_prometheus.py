"""Queries to the server at `--prometheus-url`, and their faults. A silent server does not block the page."""

import asyncio
import ssl

import pytest
from aiohttp import web

from peerd.app.parts import SystemClock
from peerd.observe import prometheus
from peerd.observe.prometheus import Prometheus
from tests.support.apiserver import keys
from tests.unit.observe.recorded import RECORDED, server


async def first_answer(client):
    async with asyncio.timeout(60):
        while (traffic := await client.traffic()).fault == "it has not answered yet":
            pass
    return traffic


async def ask(url, **files):
    client = Prometheus(url, "east", SystemClock(), **files)
    try:
        return await first_answer(client)
    finally:
        await client.close()


async def test_an_answer_is_used_again_for_a_while(monkeypatch):
    monkeypatch.setattr(prometheus, "_FRESH", 1_000.0)
    requests = []

    async def answer(request):
        requests.append(request)
        return web.Response(body=RECORDED)

    async with server(answer) as url:
        client = Prometheus(f"{url}/base/", "east", SystemClock())
        first = await first_answer(client)
        assert await client.traffic() is first
        await client.close()
    assert len(requests) == 1
    assert first.counted
    assert first.pairs
    assert 'source_cluster="east"' in requests[0].query["query"]


async def test_a_silent_server_keeps_no_page_waiting(monkeypatch):
    monkeypatch.setattr(prometheus, "_PATIENCE", 0.01)
    monkeypatch.setattr(prometheus, "PROMETHEUS_SECONDS", prometheus.PROMETHEUS_SECONDS._replace(value=0.5))
    waiting = asyncio.Event()

    async def answer(_request):
        await waiting.wait()
        return web.Response()

    async with server(answer) as url:
        assert (await ask(url)).fault == "no answer within 0.5 s"
        waiting.set()


@pytest.mark.parametrize(
    ("status", "body", "fault"),
    [
        (503, b"starting", "it answered 503 Service Unavailable: starting"),
        (302, b"<a>", "it answered 302 Found: /base/api/v1/query"),
        (200, b"x" * 2_000, "its answer has more than 1,000 bytes"),
        (200, b"<html>", "not a Prometheus response"),
    ],
    ids=["status", "redirect", "size", "another server"],
)
async def test_a_useless_answer_is_a_fault(monkeypatch, status, body, fault):
    monkeypatch.setattr(prometheus, "PROMETHEUS_BYTES", prometheus.PROMETHEUS_BYTES._replace(value=1_000))

    async def answer(_request):
        headers = {"Location": "/base/api/v1/query"} if status == 302 else {}
        return web.Response(status=status, body=body, headers=headers)

    async with server(answer) as url:
        traffic = await ask(url)
    assert fault in traffic.fault
    assert not traffic.counted


async def test_the_token_goes_to_a_server_with_the_right_certificate_only(tmp_path):
    tokens = []

    async def answer(request):
        tokens.append(request.headers["Authorization"])
        return web.Response(body=RECORDED)

    keys.write(tmp_path)
    ca, token = tmp_path / "ca.pem", tmp_path / "token"
    token.write_text("abc\n")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    async with server(answer, context) as url:
        assert "CERTIFICATE_VERIFY_FAILED" in (await ask(url, token_file=str(token))).fault
        assert tokens == []
        assert (await ask(url, token_file=str(token), ca_file=str(ca))).counted
    assert tokens == ["Bearer abc"]
    assert "no usable certificates" in (await ask(url, ca_file=str(token))).fault
