"""Each version of Python accepts the same HTTPS servers."""

import ssl

import aiohttp
import pytest
from aiohttp import web

from peerd.transport.https import https_context
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.http_server import serving


async def answer(_request):
    return web.Response()


async def test_a_ca_that_is_no_root_can_be_trusted_alone(tmp_path):
    """kubectl accepts it too."""
    root = Authority("root")
    east, west = Authority("east", root), Authority("west", root)
    leaf, server = east.leaf(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    (tmp_path / "server").write_bytes(leaf.certificate_chain + leaf.private_key)
    server.load_cert_chain(tmp_path / "server")

    async def status(url, trusted):
        (tmp_path / "ca").write_bytes(trusted.pem)
        tls = https_context(str(tmp_path / "ca"))
        tls.check_hostname = False  # the leaf has only a SPIFFE id
        async with aiohttp.ClientSession() as session, session.get(url, ssl=tls) as response:
            return response.status

    async with serving({"/": answer}, server) as url:
        assert await status(url, east) == 200
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await status(url, west)
