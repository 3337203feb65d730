"""The valid answers of an HTTP endpoint, and peerd's messages for invalid ones."""

import json
from contextlib import aclosing

import pytest
from aiohttp import web

from peerd.sources import http_feed
from peerd.sources.choose import choose
from peerd.sources.http_feed import HttpFeedError, read_http
from tests.support.apiserver import keys
from tests.support.fakes.fake_apiserver.kinds import service_entry
from tests.support.fakes.http_server import serving
from tests.support.reported import Reported
from tests.unit.sources.feeds import run

ONE = service_entry("ext", "one.example")


class Endpoint:
    def __init__(self):
        self.url = ""
        self.answers = []
        self.tags = []

    async def answer(self, request):
        self.tags.append(request.headers.get("If-None-Match"))
        return web.Response(**(self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]))


@pytest.fixture
async def endpoint(monkeypatch):
    monkeypatch.setattr(http_feed, "POLL_SECONDS", 0.0)
    server = Endpoint()
    async with serving({"/objects": server.answer}) as url:
        server.url = f"{url}/objects"
        yield server


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ({"status": 500}, "the answer is 500 Internal Server Error"),
        ({"text": ""}, "the answer is empty"),
        ({"text": "<html>"}, "is not valid JSON"),
        ({"status": 302, "headers": {"Location": "/objects"}}, "there are too many redirects"),
        ({"text": "null"}, "the answer is null"),
        (
            {"text": "[]", "headers": {"Link": '</objects?token=secret&page=2>; rel="next"'}},
            "only the first page",
        ),
        ({"text": '{"error": "no database"}'}, "has no objects that peerd reads"),
    ],
)
async def test_invalid_answers_are_reported_without_secrets(endpoint, answer, problem):
    endpoint.answers = [answer]
    url = endpoint.url.replace("//", "//user:secret@") + "?token=secret"
    sink = await run(choose(url), lambda sink: bool(sink.problems))
    ((where, (first, *_)),) = sink.problems.items()
    assert where == endpoint.url
    assert first == Reported("FeedFails", problem)
    assert "secret" not in str(first)
    assert sink.at_sync is None


async def test_a_plain_array_is_read_like_a_list(endpoint):
    endpoint.answers = [{"text": f"[{json.dumps(ONE)}]"}]
    assert await anext(read_http(endpoint.url)) == [ONE]


async def test_only_the_etag_of_the_last_answer_is_sent(endpoint):
    """Otherwise a 304 would refer to an older answer."""
    endpoint.answers = [{"text": "{}", "headers": {"ETag": '"1"'}}, {"text": "[1]"}, {"text": "[2]"}]
    feed = read_http(endpoint.url)
    assert [await anext(feed) for _ in range(3)] == [[{}], [1], [2]]
    assert endpoint.tags == [None, '"1"', None]


async def test_a_private_ca_needs_no_key_identifiers_but_must_be_trusted(tmp_path, monkeypatch):
    """Python refuses such a CA by default."""
    keys.write(tmp_path)
    server = Endpoint()
    server.answers = [{"text": json.dumps([ONE])}]
    async with serving({"/": server.answer}, keys.server_context(tmp_path)) as url:
        with pytest.raises(HttpFeedError, match="CERTIFICATE_VERIFY_FAILED"):
            await anext(read_http(url))
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
        async with aclosing(read_http(url)) as feed:
            assert await anext(feed) == [ONE]
