"""No message has the user, the password or the query of a source's URL."""

import asyncio

import pytest

from peerd.cli.config import resolve
from peerd.model.forms import ConfigError
from peerd.model.urls import shown_url
from peerd.sources import choose as choosing
from peerd.sources.choose import choose
from tests.unit.sources.feeds import reading, run

URL = "https://secret-1:secret%2F2@inventory.example/all?key=secret-3"


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        (URL, "https://inventory.example/all"),
        ("http://[::1]:80/a@v1#secret", "http://[::1]:80/a@v1"),
        ("http://h/?mail=secret@secret", "http://h/"),
        ("http://u:secret@secret@h", "http://h"),
        ("http://u:secret/secret@h/a?secret", "http://h/a"),
        ("http://u:secret?secret@h/a", "http://…"),
        ("u:secret@h/a?secret", "h/a"),
    ],
)
def test_a_url_is_shown_without_its_secrets(url, shown):
    assert shown_url(url) == shown


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 200 OK\r\nbad header\r\n\r\n",
        b"%s\r\n\r\n",
        b"HTTP/1.1 404 No %s\r\nContent-Length: 0\r\n\r\n",
        b"HTTP/1.1 302 Found\r\nLocation: ftp://127.0.0.1%s\r\nContent-Length: 0\r\n\r\n",
        b"HTTP/1.1 302 Found\r\nLocation: http://[%s\r\nContent-Length: 0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%s\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Location: %s\r\n",
    ],
)
async def test_a_faulty_answer_is_reported_without_the_url(answer):
    """`%s` stands for the request's path and query, which servers like to repeat."""

    async def respond(reader, writer):
        request = await reader.readuntil(b"\r\n\r\n")
        writer.write(answer.replace(b"%s", request.split()[1]))
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        source = choose(f"http://secret-1:secret-2@127.0.0.1:{port}/all?secret-3")
        sink = await run(source, lambda sink: bool(sink.problems))
    assert "cannot be read" in str(sink.problems)
    assert "secret" not in str(sink.problems)


async def test_the_error_of_a_plug_in_is_reported_without_the_secrets_of_its_url(monkeypatch):
    error = ValueError("403 for secret-1:secret/2, url='https://inventory.example/v1?a=secret-4' (secret-3)")
    monkeypatch.setattr(choosing, "_load", lambda *_: lambda _text: reading([error])())
    sink = await run(choose(f"plugin:consul:{URL}"), lambda sink: bool(sink.problems))
    assert "https://inventory.example/v1" in str(sink.problems)
    assert "secret" not in str(sink.problems)


@pytest.mark.parametrize(
    "line",
    [
        f"source: {URL.replace('https', 'htps')}",
        f"source: {URL.replace('https', 'HTTPS')}",
        f"source: {URL.replace('https://', '')}",
        f"source: {URL.replace('%2F', '/')}",
        f"source: {URL.replace('.example', ':port')}",
        f"source: dir:/; {URL}",
        f"source: kube:config,{URL}",
        f"source: plugin:{URL}",
        f"source: ['{URL}']",
        f"prometheus-url: {URL}",
    ],
)
def test_a_wrong_setting_is_reported_without_the_secrets_of_its_url(tmp_path, line):
    (tmp_path / "peerd.yaml").write_text(f"{line}\n" if "source" in line else f"{line}\nsource: kube\n")
    with pytest.raises(ConfigError, match=line.partition(":")[0]) as raised:
        resolve({"state_dir": "state"}, {}, tmp_path / "peerd.yaml")
    assert "secret" not in str(raised.value).replace(str(tmp_path), "")
