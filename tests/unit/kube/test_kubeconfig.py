"""peerd reads a kubeconfig as kubectl does. A real kubectl asks the same server with the same files."""

import asyncio
import base64
import json
import os
import pty
import sys
import warnings

import pytest
from aiohttp import web

from peerd.kube.http import Credentials, HttpTransport
from peerd.kube.kubeconfig import CredentialsError, choose_proxy
from tests.support import helm
from tests.support.apiserver import keys, kubeconfig
from tests.support.fakes.http_server import serving

VERSION = "client.authentication.k8s.io/v1"
PLUGIN = {"apiVersion": VERSION, "command": "./login", "interactiveMode": "IfAvailable"}
LOGIN = f"""#!/bin/sh
printf %s "$KUBERNETES_EXEC_INFO" > "$(dirname "$0")/asked"
if [ -t 0 ]; then echo Password: >&2; read -r TYPED; fi
echo '{{"apiVersion": "{VERSION}", "kind": "ExecCredential", "status": {{"token": "in'$TYPED$1$MORE'"}}}}'
"""


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    keys.write(root := tmp_path_factory.mktemp("keys"))
    return root


class Rig:
    """A folder for kubeconfigs, and a server that answers with who it takes the caller for."""

    def __init__(self, folder, url):
        self.folder, self.url = folder, url

    def write(self, user, cluster=(), name="config", context="main"):
        cluster = {"server": self.url, "certificate-authority": "ca.pem", **dict(cluster)}
        return str(kubeconfig.write(self.folder / name, {context: (cluster, user)}))

    def seen(self, answer):
        asked = self.folder / "asked"
        question = json.loads(asked.read_text()) if asked.exists() else None
        asked.unlink(missing_ok=True)
        return json.loads(answer), question

    async def peerd(self, files):
        credentials = Credentials(files)
        try:
            await credentials.load()
            return self.seen((await HttpTransport(credentials).request("GET", "/who")).body)
        finally:
            await credentials.close()

    async def kubectl(self, files):
        """Return None if kubectl fails."""
        process = await asyncio.create_subprocess_exec(
            *(helm._binary("kubectl"), "get", "--raw", "/who"),
            env={**os.environ, "KUBECONFIG": files},
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
        )
        answer, _ = await process.communicate()
        return None if process.returncode else self.seen(answer)


@pytest.fixture
async def rig(certificates, tmp_path, monkeypatch):
    async def who(request):
        headers = [(name.lower(), value) for name, value in request.headers.items()]
        seen = sorted(
            f"{name}: {value}" for name, value in headers if name.startswith(("imperson", "author"))
        )
        return web.json_response(seen + ["certificate"] * bool(request.get_extra_info("peercert")))

    for name in ("ca.pem", "admin.pem", "admin.key"):
        (tmp_path / name).write_bytes((certificates / name).read_bytes())
    (tmp_path / "token").write_text("from-file\n")
    (tmp_path / "login").write_text(LOGIN)
    (tmp_path / "login").chmod(0o755)
    (tmp_path / ".netrc").write_text("default login me password for-other-servers\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    async with serving({"/{path:.*}": who}, keys.server_context(certificates)) as url:
        yield Rig(tmp_path, url)


CERTIFICATE = {"client-certificate": "admin.pem", "client-key": "admin.key"}
EXTENSION = {"extensions": [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}]}
AS = {
    "as": "viewer",
    "as-uid": "7",
    "as-groups": ["a", "b"],
    "as-user-extra": {"example.com/why": ["x", "z"]},
}
WITH_MORE = {**PLUGIN, "args": ["-a"], "env": [{"name": "MORE", "value": "-e"}]}


@pytest.mark.parametrize(
    ("user", "cluster", "expected"),
    [
        ({"token": "t", **AS}, {}, "impersonate-user: viewer"),
        (CERTIFICATE, {"certificate-authority-data": ""}, "certificate"),
        ({"token": "old", "tokenFile": "token"}, {}, "authorization: Bearer from-file"),
        ({"username": "a", "password": "b"}, {}, "authorization: Basic YTpi"),
        ({"exec": WITH_MORE}, {}, "authorization: Bearer in-a-e"),
        ({"exec": {**PLUGIN, "provideClusterInfo": True}}, EXTENSION, "authorization: Bearer in"),
        ({"exec": PLUGIN, "token": "t"}, {}, "authorization: Bearer t"),
        ({"exec": PLUGIN, **CERTIFICATE}, {}, "certificate"),
    ],
)
async def test_the_server_and_the_plugin_see_what_they_see_of_kubectl(rig, user, cluster, expected):
    file = rig.write(user, cluster)
    seen = await rig.peerd(file)
    assert expected in seen[0]
    assert seen == await rig.kubectl(file)


async def test_certificates_may_stand_in_the_file_and_an_auth_provider_gives_its_token(rig):
    def inline(fields):
        read = {key: base64.b64encode((rig.folder / name).read_bytes()) for key, name in fields.items()}
        return dict.fromkeys(fields, "") | {f"{key}-data": data.decode() for key, data in read.items()}

    token = f"e30.{base64.b64encode(json.dumps({'exp': 9_999_999_999}).encode()).decode().rstrip('=')}.e30"
    settings = {"id-token": token, "idp-issuer-url": rig.url, "client-id": "a"}
    user = inline(CERTIFICATE) | {"auth-provider": {"name": "oidc", "config": settings}}
    file = rig.write(user, inline({"certificate-authority": "ca.pem"}))
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # the library calls utcnow
        seen = await rig.peerd(file)
    assert seen == await rig.kubectl(file) == ([f"authorization: Bearer {token}", "certificate"], None)


async def test_the_first_file_wins_and_empty_files_are_skipped(rig):
    (rig.folder / "empty").touch()
    first = rig.write({"token": "first"}, name="first")
    others = [rig.write({"token": name}, name=name, context=name) for name in ("main", "other")]
    files = os.pathsep.join([str(rig.folder / "empty"), first, *others])
    assert await rig.peerd(files) == await rig.kubectl(files) == (["authorization: Bearer first"], None)


@pytest.mark.parametrize(
    ("user", "cluster", "message"),
    [
        ({"token": "t", "as-groups": ["a"]}, {}, "has as-groups, but no `as`"),
        ({"token": "t", "as": "a", "as-groups": "ab"}, {}, "as-groups is not a list"),
        ({"token": "t"}, {"certificate-authority": "none.pem"}, "No such file.*none.pem"),
        ({"tokenFile": "none"}, {}, "No such file.*none"),
        ({"token": "t"}, {"insecure-skip-tls-verify": True}, "has a CA and insecure-skip-tls-verify"),
        ({"exec": {**PLUGIN, "command": "./none", "installHint": "Get it\nhere"}}, {}, "none: .*Get it here"),
        ({"exec": {**PLUGIN, "command": "false"}}, {}, "exec false: ended with code 1"),
        ({"exec": {**PLUGIN, "command": "true"}}, {}, "printed no ExecCredential"),
        ({"exec": {**PLUGIN, "interactiveMode": "Always"}}, {}, "standard input is no terminal"),
    ],
)
async def test_what_kubectl_refuses_is_refused_by_name(rig, user, cluster, message):
    file = rig.write(user, cluster)
    with pytest.raises(CredentialsError, match=f"kubeconfig {file}: .*{message}"):
        await rig.peerd(file)
    assert await rig.kubectl(file) is None


async def test_the_user_sees_the_prompt_of_a_plugin_and_answers_it(rig):
    program = (
        "import asyncio, sys; from peerd.kube import kubeconfig, login\n"
        "cluster, user = kubeconfig.read_kubeconfig(sys.argv[1]).choose('')\n"
        "print(asyncio.run(login.log_in(user['exec'], cluster))['token'])"
    )
    keyboard, terminal = pty.openpty()
    pipes = dict.fromkeys(("stdout", "stderr"), asyncio.subprocess.PIPE)
    file = rig.write({"exec": PLUGIN})
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", program, file, stdin=terminal, **pipes
    )
    assert await asyncio.wait_for(process.stderr.readline(), 120) == b"Password:\n"
    os.write(keyboard, b"-typed\n")
    assert await process.communicate() == (b"in-typed\n", b"")
    os.close(keyboard)
    os.close(terminal)


async def test_a_request_goes_through_the_proxy_of_the_kubeconfig(rig):
    async def proxy(request):
        return web.json_response(request.host)

    async with serving({"/{path:.*}": proxy}) as url:
        file = rig.write({"token": "t"}, {"server": "http://127.0.0.1:1", "proxy-url": url})
        assert await rig.peerd(file) == await rig.kubectl(file) == ("127.0.0.1", None)


@pytest.mark.parametrize(
    ("host", "exceptions", "is_direct"),
    [
        ("10.96.0.1", "example.com, 10.0.0.0/8", True),
        ("192.0.2.1", "10.0.0.0/8", False),
        ("[fd00::1]", "fd00::/8", True),
        ("api.example.com", ".example.com", True),
        ("example.com", ".example.com", False),
        ("badexample.com", "example.com", False),
        ("example.com:6443", "example.com:6443", True),
        ("example.com", "example.com:6443", False),
        ("127.0.0.1", "", True),
        ("example.com", "*", True),
    ],
)
def test_no_proxy_lists_domains_addresses_and_ranges(host, exceptions, is_direct):
    proxy = choose_proxy(f"https://{host}", "", {"https_proxy": "proxy:3128", "NO_PROXY": exceptions})
    assert proxy == ("" if is_direct else "http://proxy:3128")


def test_a_socks_proxy_is_refused_without_showing_its_password():
    socks = "socks5://me:secret@localhost:1080"
    for named, environment, origin in ((socks, {}, "proxy-url"), ("", {"HTTPS_PROXY": socks}, "HTTPS_PROXY")):
        with pytest.raises(ValueError, match=f"{origin}: .* socks5;") as raised:
            choose_proxy("https://example.com", named, environment)
        assert "secret" not in str(raised.value)
