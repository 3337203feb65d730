"""50 ztunnels and 5 peers stay connected during a CA rotation. New handshakes use the new CA."""

import asyncio
import json
import ssl
import time
from collections.abc import Callable
from functools import partial

import pytest
from cryptography import x509

from peerd.identity import ca_create, ca_rotate, pem
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_messages import decode_certificate_response, encode_certificate_request
from peerd.model.federation import PeerState
from peerd.model.identity import CertificateRequest
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import CREATE_CERTIFICATE_METHOD
from peerd.transport.grpcaio import GrpcChannel
from peerd.transport.http2 import split_address
from peerd.transport.tls import client_context, peer_certificate, public_key_sha256
from tests.support.builders import cas
from tests.support.builders.identities import START, cluster_bundle, material, new_root
from tests.support.builders.kube_objects import SYSTEM, pod
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.recording_ztunnel import Ztunnel
from tests.support.oracles.ztunnel_ca_rules import check_answer
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.peering import PeeringCluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

WEB = "spiffe://cluster.local/ns/shop/sa/web"
SERVER_NAME = "istiod.istio-system.svc"


class Mesh(Cluster):
    """One cluster with its clients and peers."""

    def __init__(self, directory, root):
        ca_create.write_new(directory, ca_create.root_files(root))
        ca_create.write_new(directory / "east", cas.cluster_files(root, "east", START))
        super().__init__("east", directory / "cluster", directory, unused_ports(1)[0])
        self.ca, self.mesh_root = directory / "east", root
        self.ztunnels: list[Ztunnel] = []
        self.peers: list[tuple[PeeringCluster, ObjectKey]] = []
        ztunnel = pod("ztunnel-1", "ztunnel", "10.0.0.2", namespace=SYSTEM)
        ztunnel["metadata"]["uid"] = "uid-1"
        self.write("ztunnel", json.dumps(ztunnel))
        self.move("10.0.0.3")

    def move(self, address):
        self.write("web", json.dumps(pod("web", "web", address)))

    async def issuer_of(self, flag):
        """Make a new handshake on the port set by *flag*. Return the issuer of the server's certificate."""
        host, port = split_address(self.bound[flag])
        shown = material(cluster_bundle(self.mesh_root, "probe"), roots=self._every_root)
        context = client_context(shown)
        _, writer = await asyncio.open_connection(host, port, ssl=context, server_hostname="")
        proved = peer_certificate(writer.get_extra_info("ssl_object"), shown)
        writer.close()
        return proved.issuer_key_sha256

    async def certificate(self):
        """Request a certificate for `web` as ztunnel does, and check it with ztunnel's rules and openssl."""
        csr = cas.csr(uri=WEB)
        channel = GrpcChannel(self.bound["--xds-addr"], roots=self._every_root, server_name=SERVER_NAME)
        stream = await channel.open(
            CREATE_CERTIFICATE_METHOD, {"authorization": f"Bearer {self._token()}", "clusterid": "east"}
        )
        await stream.send(encode_certificate_request(CertificateRequest(csr, 3600, WEB)))
        await stream.half_close()
        answer = await stream.receive()
        assert answer is not None
        assert await stream.receive() is None
        await channel.close()
        chain = decode_certificate_response(answer)
        check_answer(chain, csr, WEB, time.time())
        cas.openssl_verify(chain, time.time(), purpose="sslserver")
        return chain

    async def follows(self):
        """Wait until new handshakes on both ports, and new certificates, use the CA on disk."""
        bundle = load_bundle(self.ca, time.time())
        wanted = public_key_sha256(bundle.certificate)
        await until(self.certificate, lambda chain: chain[-1] == bundle.roots_text)
        for flag in ("--xds-addr", "--peer-addr"):
            await until(partial(self.issuer_of, flag), wanted.__eq__)
        leaf = x509.load_pem_x509_certificate((await self.certificate())[0].encode())
        leaf.verify_directly_issued_by(bundle.certificate)

    async def everybody_hears(self, address):
        """Check that a change reaches every ztunnel's original stream, and that no peer reconnected."""
        self.move(address)
        wanted = bytes(map(int, address.split(".")))
        for ztunnel in self.ztunnels:
            await ztunnel.until(lambda z=ztunnel: _address(z) == wanted, 60, "the change")
        assert all(peer.row(key).status.state is PeerState.LIVE for peer, key in self.peers)

    @property
    def _every_root(self):
        old = pem.write_certificates(self.mesh_root.certificate)
        return self.peerd.identity.ca.bundle.roots_pem + old


def _address(ztunnel):
    workload = ztunnel.workloads.get("east//Pod/shop/web")
    return workload.addresses[0] if workload else None


@pytest.fixture
async def mesh(tmp_path):
    clusters = Mesh(tmp_path, new_root())
    await clusters.start()
    yield clusters
    for peer, _ in clusters.peers:
        await peer.stop()
    await clusters.close()


async def _connect(mesh):
    mesh.ztunnels = await asyncio.gather(*(mesh.ztunnel() for _ in range(50)))
    for number in range(5):
        peer = PeeringCluster(f"peer-{number}", Authority("unused"))
        peer.tls.material = material(cluster_bundle(mesh.mesh_root, peer.name))
        await peer.start()
        mesh.peers.append((peer, peer.link(mesh.bound["--peer-addr"], network="")))
    for peer, key in mesh.peers:
        await peer.until_state(key, PeerState.LIVE)


async def test_a_rotation_of_intermediate_and_root_drops_nobody(mesh):
    """The test changes the issuer, then changes the root, and finally leaves a file half-written.

    The root changes in three steps: add the new root, change the issuer, and remove the old root. The peers
    stay under the old root, so the last step ends their links.
    """
    await _connect(mesh)
    await mesh.everybody_hears("10.0.1.1")
    since = [peer.row(key).status.since for peer, key in mesh.peers]
    streams = [ztunnel._stream for ztunnel in mesh.ztunnels]
    new = ca_create.make_root("new", START)
    steps: list[Callable[[], None]] = [
        lambda: ca_rotate.new_issuer(mesh.ca, mesh.mesh_root, time.time(), days=30, use_rsa=False),
        lambda: ca_rotate.add_root(mesh.ca, new.certificate, time.time()),
        lambda: ca_rotate.new_issuer(mesh.ca, new, time.time(), days=30, use_rsa=True),
    ]

    for number, step in enumerate(steps):
        before = await mesh.issuer_of("--xds-addr")
        step()
        await mesh.follows()
        await mesh.everybody_hears(f"10.0.2.{number + 1}")
        assert (await mesh.issuer_of("--xds-addr") != before) is (number in {0, 2})

    assert [peer.row(key).status.since for peer, key in mesh.peers] == since

    ca_rotate.remove_root(mesh.ca, mesh.mesh_root.certificate, time.time())
    await mesh.follows()
    while mesh.peers:
        peer, key = mesh.peers[-1]
        await peer.until(lambda p=peer, k=key: p.row(k).status.state is not PeerState.LIVE, "the link's end")
        await mesh.peers.pop()[0].stop()
    await mesh.everybody_hears("10.0.2.4")
    assert [ztunnel._stream for ztunnel in mesh.ztunnels] == streams

    chain = await mesh.certificate()
    whole = (mesh.ca / "cert-chain.pem").read_bytes()
    (mesh.ca / "cert-chain.pem").write_bytes(whole[:200])
    (mesh.ca / "ca-key.pem").write_bytes(b"")
    for _ in range(2):
        await asyncio.to_thread(mesh.peerd.identity.ca.look)
    assert (await mesh.certificate())[1:] == chain[1:]
    assert "cut short" in mesh.peerd.identity.ca.problem
    await mesh.everybody_hears("10.0.3.1")


async def test_the_server_certificate_answers_to_istiods_name(mesh):
    """ztunnel checks the chain, the DNS name in XDS_ADDRESS, ALPN h2 and TLS 1.3 (§6 item 1)."""
    host, port = split_address(mesh.bound["--xds-addr"])
    context = ssl.create_default_context(cadata=load_bundle(mesh.ca, time.time()).roots_text)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_alpn_protocols(["h2"])

    _, writer = await asyncio.open_connection(host, port, ssl=context, server_hostname=SERVER_NAME)

    connection = writer.get_extra_info("ssl_object")
    assert connection.selected_alpn_protocol() == "h2"
    assert connection.version() == "TLSv1.3"
    der = connection.getpeercert(binary_form=True)
    leaf = x509.load_der_x509_certificate(der)
    assert not leaf.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    writer.close()
