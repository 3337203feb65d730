"""A CA gets our token only if its certificate has our root and its name. The server here is grpcio's."""

import asyncio
import subprocess
import sys
import time

import grpc
import pytest
from msgspec.structs import replace

from peerd.identity import ca_create, pem
from peerd.identity.ca_bundle import parse_bundle
from peerd.identity.certificate_client import Applicant, CertificateError, ask_over_grpc, request
from peerd.identity.own_certificate import server_certificate
from peerd.model.identity import SpiffeId
from tests.support.builders.identities import new_root

NAME = "istiod.istio-system.svc"


class Refusing(grpc.GenericRpcHandler):
    """Refuses each call, and quotes the token that came with it."""

    def service(self, details):
        async def refuse(_request, context):
            token = dict(details.invocation_metadata)["authorization"]
            await context.abort(grpc.StatusCode.PERMISSION_DENIED, f"the CA saw {token}")

        return grpc.unary_unary_rpc_method_handler(refuse)


@pytest.fixture
async def applicant(tmp_path, monkeypatch):
    for variable in ("grpc_proxy", "https_proxy", "http_proxy", "no_proxy", "no_grpc_proxy"):
        monkeypatch.delenv(variable, raising=False)
    root, now = new_root(), time.time()
    bundle = parse_bundle(ca_create.make_cluster_ca(root, "east", now), tmp_path, now)
    own = server_certificate(bundle, (NAME, "localhost"), now)
    roots, token = tmp_path / "roots", tmp_path / "token"
    roots.write_bytes("# Zürich\n".encode() + pem.write_certificates(root.certificate))
    token.write_text("secret")
    server = grpc.aio.server(handlers=[Refusing()])
    tls = grpc.ssl_server_credentials([(own.private_key, own.certificate_chain)])
    port = server.add_secure_port("127.0.0.1:0", tls)
    await server.start()
    yield Applicant(SpiffeId("td", "ns", "peerd"), f"127.0.0.1:{port}", str(roots), str(token), "east", NAME)
    await server.stop(None)


@pytest.mark.parametrize(
    ("host", "name", "outcome"),
    [
        ("localhost", "", "the CA saw Bearer secret"),
        ("127.0.0.1", NAME, "the CA saw Bearer secret"),
        ("127.0.0.1", f"{NAME.upper()}.", "the CA saw Bearer secret"),
        ("127.0.0.1", "", "not trusted here: IP address mismatch"),
        ("localhost", "istiod.shop.svc", "not trusted here: Hostname mismatch"),
        ("127.0.0.1", "istiod..svc", "is no host name"),
        ("127.0.0.1", ".", "is no host name"),
    ],
)
async def test_the_certificate_must_have_the_name_of_the_ca(applicant, host, name, outcome):
    applicant = replace(applicant, ca=applicant.ca.replace("127.0.0.1", host), ca_server_name=name)
    with pytest.raises(CertificateError, match=outcome):
        await request(applicant, ask_over_grpc)


async def test_the_roots_of_the_system_do_not_count(applicant, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", applicant.roots_file)
    (tmp_path / "other").write_bytes(pem.write_certificates(new_root().certificate))
    with pytest.raises(CertificateError, match="not trusted here"):
        await request(replace(applicant, roots_file=str(tmp_path / "other")), ask_over_grpc)


@pytest.mark.parametrize("file", ["missing", "token"])
async def test_a_file_without_roots_is_named(applicant, tmp_path, file):
    with pytest.raises(CertificateError, match=f"cannot be read: .*/{file}"):
        await request(replace(applicant, roots_file=str(tmp_path / file)), ask_over_grpc)


async def test_the_proxy_of_the_environment_is_used(applicant, monkeypatch):
    asked = []

    async def refuse(reader, writer):
        asked.append(await reader.readline())
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as proxy:
        monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        with pytest.raises(CertificateError):
            await request(applicant, ask_over_grpc)
    assert asked[0].startswith(f"CONNECT {applicant.ca} ".encode())


async def test_a_peerd_that_asks_a_ca_loads_no_large_library(applicant):
    program = (
        "import sys, peerd.cli.serve; from pathlib import PosixPath;"
        "from peerd.model.identity import SpiffeId;"
        "from peerd.identity.certificate_client import Applicant, ask_over_grpc;"
        f"ask_over_grpc({applicant!r}); print(*sys.modules)"
    )
    loaded = (await asyncio.to_thread(subprocess.check_output, [sys.executable, "-c", program])).split()
    assert b"aiohttp" in loaded
    assert not {b"grpc", b"kubernetes_asyncio", b"boto3"} & set(loaded)
