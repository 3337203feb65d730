"""The HTTP listener answers authorised callers, and survives invalid requests."""

import asyncio
import json
from http import HTTPStatus

import pytest

from peerd import limits
from peerd.observe.http import Answer, HttpServer


class Peerd:
    def __init__(self):
        self.not_ready = "waiting for the source"
        self.state = "live"
        self.authorised = []

    async def authorise(self, headers, address):
        self.authorised.append((headers.get("authorization", ""), address))
        if headers.get("authorization") == "Bearer good":
            return None
        return HTTPStatus.FORBIDDEN, "show a token of the system namespace"

    def metrics(self):
        yield
        return b"metric 1\n"

    async def page(self, query):
        return Answer(HTTPStatus.OK, "text/html", f"<p>{self.state} {query}".encode(), "style-src 'self'")


@pytest.fixture
async def served():
    peerd = Peerd()
    server = HttpServer(
        "127.0.0.1",
        0,
        ready=lambda: peerd.not_ready,
        metrics=peerd.metrics,
        page=peerd.page,
        views={"peers": lambda query: [{"state": peerd.state, **query}], "syncz": lambda _query: []},
        authorise=peerd.authorise,
    )
    peerd.port = int((await server.start()).rpartition(":")[2])
    yield peerd
    await server.close()


async def ask(peerd, raw):
    reader, writer = await asyncio.open_connection("127.0.0.1", peerd.port)
    writer.write(raw)
    answer = await reader.read()
    writer.close()
    await writer.wait_closed()
    head, _, body = answer.partition(b"\r\n\r\n")
    return int(head.split(b" ")[1]) if head else 0, body.decode()


async def get(peerd, path, *headers):
    lines = [f"GET {path} HTTP/1.1", "Host: x", *headers, "", ""]
    return await ask(peerd, "\r\n".join(lines).encode())


async def headers(peerd, path, *own):
    reader, writer = await asyncio.open_connection("127.0.0.1", peerd.port)
    writer.write("\r\n".join([f"GET {path} HTTP/1.1", *own, "", ""]).encode())
    head = await reader.readuntil(b"\r\n\r\n")
    writer.close()
    return head.decode()


async def test_ready_is_503_with_a_reason_and_then_200(served):
    assert await get(served, "/ready") == (503, "waiting for the source\n")
    served.not_ready = ""
    assert await get(served, "/ready") == (200, "ready\n")


@pytest.mark.parametrize("path", ["/", "/debug/peers"])
async def test_a_view_that_raises_answers_500(served, path):
    del served.state
    assert (await get(served, path, "Authorization: Bearer good"))[0] == 500


async def test_metrics_need_no_token(served):
    """/ready needs no token either (decision D42)."""
    assert await get(served, "/metrics") == (200, "metric 1\n")
    assert served.authorised == []


@pytest.mark.parametrize(
    "path", ["/debug", "/debug/peers", "/debug/nothing", "//debug/peers", "/debug/peers?x=1"]
)
async def test_debug_needs_a_token_for_each_path(served, path):
    status, body = await get(served, path)
    assert status in {403, 404}
    assert "live" not in body
    assert "syncz" not in body


async def test_authorised_caller_gets_debug_views_as_json(served):
    token = "Authorization: Bearer good"
    assert await get(served, "/debug", token) == (200, '[\n  "peers",\n  "syncz"\n]\n')
    assert await get(served, "/debug/peers", token) == (200, '[\n  {\n    "state": "live"\n  }\n]\n')
    assert await get(served, "/debug/x", token) == (404, "no such page; the pages are peers, syncz\n")
    asked = await get(served, "/debug/peers?search=a%20b&search=%C3%BC+c&empty=&=", token)
    assert json.loads(asked[1]) == [{"state": "live", "search": "ü c"}]
    assert served.authorised[0] == ("Bearer good", "127.0.0.1")


async def test_the_page_needs_the_same_rights_as_debug(served):
    token = "Authorization: Bearer good"
    assert (await get(served, "/"))[0] == 403
    assert await get(served, "/?q=a", token) == (200, "<p>live {'q': 'a'}")
    assert "Content-Security-Policy: style-src 'self'\r\n" in await headers(served, "/", token)
    for path in ("/metrics", "/debug/peers", "/nothing", "/"):
        assert "Content-Security-Policy: default-src 'none'; frame-ancestors 'none'" in await headers(
            served, path
        )


@pytest.mark.parametrize(
    ("path", "token", "answers"),
    [("/debug/peers", "good", 2), ("/debug/peers", "bad", 1), ("/ready", "good", 1)],
)
async def test_only_an_authorised_reader_of_debug_pages_can_keep_its_connection(served, path, token, answers):
    """The next request is authorised by itself."""
    reader, writer = await asyncio.open_connection("127.0.0.1", served.port)
    writer.write(
        f"HEAD {path} HTTP/1.1\r\nConnection: keep-alive\r\nAuthorization: Bearer {token}\r\n\r\n".encode()
    )
    heads = [await reader.readuntil(b"\r\n\r\n")]
    if b"Connection: keep-alive" in heads[0]:
        writer.write(b"HEAD /debug/peers HTTP/1.1\r\nConnection: keep-alive\r\n\r\n")
        heads.append(await reader.readuntil(b"\r\n\r\n"))
        assert heads[1].startswith(b"HTTP/1.1 403")
    assert (len(heads), await reader.read()) == (answers, b"")
    writer.close()


async def test_head_has_no_body(served):
    assert await ask(served, b"HEAD /metrics HTTP/1.1\r\n\r\n") == (200, "")


@pytest.mark.parametrize(
    ("raw", "status"),
    [
        (b"POST /ready HTTP/1.1\r\n\r\n", 405),
        (b"GET /nothing HTTP/1.1\r\n\r\n", 404),
        (b"GET ready HTTP/1.1\r\n\r\n", 400),
        (b"nonsense\r\n\r\n", 400),
        (b"GET /ready HTTP/2\r\n\r\n", 400),
        (b"GET /ready HTTP/1.1\r\nno colon\r\n\r\n", 400),
        (b"GET /ready HTTP/1.1\r\n folded: x\r\n\r\n", 400),
        (b"\x16\x03\x01\r\n\r\n", 400),
    ],
)
async def test_invalid_request_gets_an_error(served, raw, status):
    assert (await ask(served, raw))[0] == status
    assert (await get(served, "/metrics"))[0] == 200


async def test_too_long_headers_are_refused_and_counted(served):
    before = limits.hits(limits.HTTP_HEADER_BYTES)
    size = limits.HTTP_HEADER_BYTES.value
    status, _ = await ask(served, b"GET /ready HTTP/1.1\r\nX: " + b"a" * size + b"\r\n\r\n")
    assert status == 431
    assert limits.hits(limits.HTTP_HEADER_BYTES) == before + 1


@pytest.fixture
def short_limit(monkeypatch):
    """The server reads this limit when it is made."""
    monkeypatch.setattr(limits, "HTTP_SECONDS", limits.HTTP_SECONDS._replace(value=0.2))


async def test_unfinished_request_ends_at_the_limit_and_is_counted(short_limit, served):
    before = limits.hits(limits.HTTP_SECONDS)
    assert await ask(served, b"GET /ready HTTP/1.1\r\n") == (0, "")
    assert limits.hits(limits.HTTP_SECONDS) == before + 1


async def test_control_characters_are_escaped(served):
    served.not_ready = "reading x\x1b[2J"
    assert await get(served, "/ready") == (503, "reading x\\x1b[2J\n")
    served.state = "\x1b[2J\x7f\x9b31m\u202e"
    _, body = await get(served, "/debug/peers", "Authorization: Bearer good")
    assert body.isascii()
    assert json.loads(body) == [{"state": served.state}]


@pytest.mark.parametrize("path", ["//[", "//[x]/debug", "/%00", "/%zz", "/" + "a/" * 3000])
async def test_strange_path_is_not_found(served, path, caplog):
    assert (await get(served, path))[0] == 404
    assert caplog.records == []
