"""TLS contexts use the current certificates of their source. The tests make real handshakes."""

import asyncio
import os
import ssl
from dataclasses import dataclass, field, replace
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.serialization import Encoding

from peerd.identity import pem
from peerd.transport.base import PeerCertificate
from peerd.transport.tls import (
    FixedTls,
    TlsError,
    TlsMaterial,
    client_context,
    handshake_failure,
    peer_certificate,
    public_key_sha256,
    server_context,
)
from tests.support.builders.identities import cluster_bundle, material, new_root
from tests.support.builders.mesh_certs import PEERD


@dataclass
class Listener:
    material: TlsMaterial
    refused: list[str] = field(default_factory=list)
    seen: list[PeerCertificate] = field(default_factory=list)
    port: int = 0

    def current(self):
        return self.material

    async def greet(self, reader, writer):
        self.seen.append(peer_certificate(writer.get_extra_info("ssl_object"), self.material))
        writer.write(b"welcome\n")
        while line := await reader.readline():
            writer.write(line)
        writer.close()


@pytest.fixture(scope="module")
def root():
    return new_root()


@pytest.fixture(scope="module")
def east(root):
    return cluster_bundle(root, "east")


@pytest.fixture(scope="module")
def west(root):
    return cluster_bundle(root, "west")


@pytest.fixture
async def listener(east):
    listener = Listener(material(east))
    context = server_context(listener, listener.refused.append)

    class Reporting(ssl.SSLObject):
        """The TLS of event loops does not say why a handshake has failed."""

        def do_handshake(self):
            try:
                super().do_handshake()
            except ssl.SSLWantReadError, ssl.SSLWantWriteError:
                raise
            except ssl.SSLError as error:
                listener.refused.append(handshake_failure(error, listener.material))
                raise

    context.sslobject_class = Reporting
    server = await asyncio.start_server(listener.greet, "127.0.0.1", 0, ssl=context)
    listener.port = server.sockets[0].getsockname()[1]
    yield listener
    server.close()
    await server.wait_closed()


async def _dial(listener, shown, name=""):
    """Return the server's certificate and greeting. The greeting is empty if the server refused us."""
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", listener.port, ssl=client_context(shown), server_hostname=name
    )
    proved = peer_certificate(writer.get_extra_info("ssl_object"), shown)
    greeting = await _line(reader)
    writer.close()
    return proved, greeting


async def _line(reader):
    try:
        return await reader.readline()
    except ssl.SSLError, ConnectionError:
        return b""


@pytest.mark.parametrize("name", ["", "peerd.istio-system.svc"])
async def test_both_ends_see_the_identity_and_issuer_of_the_other(listener, east, west, name):
    proved, greeting = await _dial(listener, material(west), name)

    assert greeting == b"welcome\n"
    assert (proved.uris, proved.issuer_key_sha256) == ((PEERD,), public_key_sha256(east.certificate))
    assert (listener.seen[0].uris, listener.seen[0].issuer_key_sha256) == (
        (PEERD,),
        public_key_sha256(west.certificate),
    )
    assert listener.refused == []


async def test_a_client_without_a_certificate_is_refused(listener, east):
    context = ssl.create_default_context(cadata=east.roots_text)
    context.check_hostname = False
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", listener.port, ssl=context, server_hostname=""
    )
    assert await _line(reader) == b""
    writer.close()

    assert listener.seen == []
    assert listener.refused == ["TLS handshake failed: PEER_DID_NOT_RETURN_A_CERTIFICATE"]


async def test_tls_1_2_is_refused(listener, west):
    """Both ends require TLS 1.3 (wire-contract §6 item 1)."""
    context = client_context(material(west))
    assert context.minimum_version is ssl.TLSVersion.TLSv1_3
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.maximum_version = ssl.TLSVersion.TLSv1_2

    with pytest.raises((ssl.SSLError, ConnectionError)):
        await asyncio.open_connection("127.0.0.1", listener.port, ssl=context, server_hostname="")

    assert listener.refused == ["TLS handshake failed: UNSUPPORTED_PROTOCOL"]


async def test_a_rotation_changes_the_next_handshake_and_no_open_connection(listener, east, west):
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", listener.port, ssl=client_context(material(west)), server_hostname=""
    )
    assert await reader.readline() == b"welcome\n"
    other = new_root()
    new = cluster_bundle(other, "east")
    both = east.roots_pem + new.roots_pem

    listener.material = material(new, roots=both)
    proved, greeting = await _dial(listener, material(west, roots=both))
    assert (proved.issuer_key_sha256, greeting) == (public_key_sha256(new.certificate), b"welcome\n")

    listener.material = replace(listener.material, roots=new.roots_pem)
    _, greeting = await _dial(listener, material(west, roots=both))
    assert greeting == b""
    (reason,) = listener.refused
    assert "issued under a root that this cluster does not trust; trusted here: 'CN=Root" in reason

    writer.write(b"still here\n")
    assert await reader.readline() == b"still here\n"
    writer.close()


async def test_a_session_is_not_resumed_past_a_removed_root(listener, west):
    """There are no session tickets, because a resumed session would not be verified again."""
    context = client_context(material(west))
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", listener.port, ssl=context, server_hostname=""
    )
    assert await reader.readline() == b"welcome\n"
    session = writer.get_extra_info("ssl_object").session
    writer.close()

    assert session is None or not session.has_ticket


@pytest.mark.parametrize("broken", ["roots", "certificate_chain", "private_key"])
async def test_invalid_material_does_not_replace_the_last_valid_one(listener, west, broken):
    good = listener.material
    listener.material = replace(good, **{broken: getattr(good, broken)[:-80]})

    _, greeting = await _dial(listener, material(west))

    listener.material = good
    assert "the last good certificate stays" in listener.refused[0]
    assert greeting == b"welcome\n"


@pytest.mark.parametrize("broken", ["roots", "certificate_chain", "private_key"])
def test_invalid_material_at_the_start_is_an_error(east, broken):
    good = material(east)
    bad = replace(good, **{broken: getattr(good, broken)[:-80]})

    with pytest.raises(TlsError, match="cannot be loaded"):
        server_context(FixedTls(bad), print)
    with pytest.raises(TlsError, match="cannot be loaded"):
        client_context(bad)


@pytest.mark.skipif(not os.access("/dev/shm", os.W_OK), reason="needs /dev/shm, which each Pod has")
def test_a_key_loads_without_memfd_and_without_a_temporary_directory(east, monkeypatch):
    """As with conda-forge's Python in a Pod with a read-only root."""
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setattr("tempfile.tempdir", "/no/such/directory")
    assert client_context(material(east)).get_ca_certs()


def test_a_key_is_never_printed(east):
    assert "PRIVATE" not in repr(material(east))
    assert "private_key" not in repr(material(east))


@pytest.mark.parametrize(
    "tag", [0x06, 0x46, 0xA6, 0xC6], ids=["universal", "application", "constructed", "private"]
)
def test_only_a_correctly_encoded_uri_is_an_identity(west, tag):
    """Each tag has the number of a URI. OpenSSL sends no such certificate, so there is no handshake."""
    good = material(west)
    leaf, issuer = (
        each.public_bytes(Encoding.DER) for each in pem.read_certificates(good.certificate_chain)[:2]
    )
    name = bytes([len(PEERD)]) + PEERD.encode()

    def identities(tag):
        chain = [leaf.replace(b"\x86" + name, bytes([tag]) + name), issuer]
        return peer_certificate(SimpleNamespace(get_verified_chain=lambda: chain), good).uris

    assert identities(0x86) == (PEERD,)
    with pytest.raises(ValueError, match="asn1"):
        identities(tag)
