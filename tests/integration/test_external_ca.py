"""A whole peerd without a signing key, on real sockets. A second peerd plays the external CA."""

import asyncio
import shutil
import time

import pytest
import yaml

from peerd.identity import ca_create, ca_rotate, local_tokens
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_client import Applicant, CertificateError, ask_over_grpc, request
from peerd.identity.own_certificate import server_certificate
from peerd.limits import UNKNOWN_CA_S
from peerd.model.federation import PeerState
from peerd.model.hop import HOP_PORT
from peerd.model.identity import SpiffeId
from peerd.model.keys import ISSUER
from peerd.transport.tls import public_key_sha256
from tests.support.builders import cas, manifests
from tests.support.builders.identities import START, material, new_root
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes import hand_made
from tests.support.reported import Reported
from tests.support.rigs.gateways import GatewayCluster
from tests.support.rigs.peerds import Cluster
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import PATIENCE, until


class Changed(Cluster):
    def token_file(self, namespace, account):
        file = self.root / f"{account}.token"
        file.write_text(local_tokens.service_account_token(self._issuer, namespace, account, time.time()))
        return str(file)

    def problems(self):
        return self.peerd.snapshot().diagnostics


@pytest.fixture
async def mesh(tmp_path, new_peerd):
    """Return the CA of east, east and west. None of them runs yet."""
    root, certs = new_root(), tmp_path / "certs"
    ca_create.write_new(certs, ca_create.root_files(root))
    for name in ("east", "west", "north"):
        ca_create.write_new(certs / name, cas.cluster_files(root, name, START))
    now = time.time()
    served = server_certificate(load_bundle(certs / "east", now), (f"istiod.{SYSTEM}.svc",), now)
    ca_create.write_new(
        tmp_path / "xds", {"tls.crt": served.certificate_chain, "tls.key": served.private_key}
    )
    address = f"127.0.0.1:{unused_ports(1)[0]}"
    ca = new_peerd("east", Changed, certs, xds_addr=address)
    east = new_peerd(
        "east",
        Changed,
        certs,
        ca_dir="",
        ca_addr=address,
        xds_cert_dir=str(tmp_path / "xds"),
        istiod_token_file=ca.token_file(SYSTEM, "peerd"),
        istiod_root_file=str(certs / "root-cert.pem"),
    )
    return ca, east, new_peerd("west", Changed, certs)


async def test_peerd_waits_for_its_ca_and_outlives_it(mesh):
    ca, east, west = mesh
    east.service("local", 1)
    east.link("west", west.peer_port)
    await asyncio.gather(east.start(), west.start())
    unsigned = Reported("CaDoesNotSign", "no certificate", east.settings["ca_addr"])
    await until(lambda: unsigned in east.problems())
    assert "the external CA has not signed" in east.peerd.snapshot().not_ready
    assert (await east.ztunnel()).services, "a ztunnel that reaches this replica is served"

    await ca.start()
    await east.until_peer("west", lambda peer: peer.status.state is PeerState.LIVE)
    assert not east.peerd.snapshot().not_ready
    await until(lambda: Reported("CaDoesNotSign") not in east.problems())

    await ca.stop()
    west.link("east", east.peer_port)
    await west.until_peer("east", lambda peer: peer.status.state is PeerState.LIVE)
    assert not [file for file in east.state.rglob("*") if file.is_file() and b"KEY" in file.read_bytes()]


@pytest.mark.parametrize("is_pinned", [True, False])
async def test_a_new_key_of_the_ca_costs_no_call_and_a_stranger_gains_nothing(
    mesh, new_peerd, tmp_path, monkeypatch, is_pinned
):
    """By itself, east's peerd would notice the new key after 15 minutes. West has a real gateway."""
    (ca, east, _), certs = mesh, tmp_path / "certs"

    def bundle(name):
        return load_bundle(certs / name, time.time())

    async def call(signer):
        shown = material(signer, "spiffe://cluster.local/ns/web/sa/front")
        return await hand_made.connect(gateway.hbone, shown, "pay.shop.mesh.internal:80")

    west, old = new_peerd("west", GatewayCluster, certs), bundle("east")
    west.own_gateway(1)
    await west.deploy("pay", 10)
    link = yaml.safe_load(manifests.remote_gateway("east", ["127.0.0.1"], east.peer_port))
    if is_pinned:
        link["metadata"].setdefault("annotations", {})[ISSUER.name] = public_key_sha256(old.certificate)
    west.write("link", yaml.safe_dump(link))
    east.link("west", west.peer_port)
    await asyncio.gather(ca.start(), east.start(), west.start())
    gateway = await west.replica(1)
    await east.until_peer("west", lambda peer: peer.status.state is PeerState.LIVE)
    await west.until_peer("east", lambda peer: peer.status.state is PeerState.LIVE)
    assert await call(old) == 200

    await ca.stop()
    ca_rotate.new_issuer(certs / "east", ca_create.load_root(certs), time.time(), days=30, use_rsa=False)
    await ca.start()
    new = bundle("east")
    assert await asyncio.gather(*(call(each) for each in (old, *[new] * 20))) == [200] * 21

    monkeypatch.setattr("peerd.gateway.unknown_cas.UNKNOWN_CA_S", UNKNOWN_CA_S._replace(value=1))
    assert await call(bundle("north")) == 503
    west.delete("link")
    await until(lambda: call(new), lambda status: status == 503)


async def test_the_hop_holds_a_call_of_our_new_ca_until_peerd_knows_it(
    mesh, new_peerd, tmp_path, monkeypatch
):
    """No name is imported, so an admitted caller gets the status 503, and any other 403."""
    certs, asked = tmp_path / "certs", []

    async def call(name):
        shown = material(load_bundle(certs / name, time.time()), "spiffe://cluster.local/ns/web/sa/front")
        return await hand_made.connect((gateway.hbone[0], HOP_PORT), shown, "pay.shop.mesh.internal:80")

    west = new_peerd("west", GatewayCluster, certs)
    west.own_hop(1)
    await west.start()
    west.peerd.gateways.own_cas.ask_peers = asked.append
    gateway = await west.replica(1)
    assert await call("west") == 503

    shutil.copytree(certs / "west", certs / "next")
    ca_rotate.new_issuer(certs / "next", ca_create.load_root(certs), time.time(), days=30, use_rsa=False)
    held = asyncio.create_task(call("next"))
    await until(lambda: asked or held.done())
    shutil.copytree(certs / "next", certs / "west", dirs_exist_ok=True)
    assert await held == 503

    monkeypatch.setattr("peerd.gateway.unknown_cas.UNKNOWN_CA_S", UNKNOWN_CA_S._replace(value=1))
    assert await call("north") == 403


@pytest.mark.provokes("WrongCaAsked")
async def test_peerd_signs_nothing_and_reports_a_ztunnel_that_asks(mesh):
    _, east, _ = mesh
    await east.start()
    for namespace, account in (("shop", "web"), (SYSTEM, "ztunnel")):
        assert Reported("WrongCaAsked") not in east.peerd.identity.problems()
        applicant = Applicant(
            SpiffeId("cluster.local", namespace, account),
            east.bound["--xds-addr"],
            east.settings["istiod_root_file"],
            east.token_file(namespace, account),
            "east",
            f"istiod.{SYSTEM}.svc",
        )
        with pytest.raises(CertificateError, match=f"ask the CA at {east.settings['ca_addr']}"):
            await request(applicant, ask_over_grpc)
    await until(lambda: Reported("WrongCaAsked", "caAddress") in east.problems())


LISTED = """
apiVersion: v1
kind: ConfigMap
metadata: {name: trust, namespace: istio-system, labels: {peerd.io/trusted-domain: "true"}}
data: {trustDomain: DOMAIN}
"""


async def test_another_trust_domain_can_call_but_cannot_be_called(mesh):
    """Only west's peerd signs, so only west's certificates get a placeholder."""
    ca, east, west = mesh
    west.settings["trust_domain"] = "west.example"
    for here, there, domain in ((east, west, "west.example"), (west, east, "cluster.local")):
        link = yaml.safe_load(manifests.remote_gateway(there.name, ["127.0.0.1"], there.peer_port))
        link["metadata"].setdefault("annotations", {})["gateway.istio.io/trust-domain"] = domain
        here.write("link", yaml.safe_dump(link))
        here.write("trust", LISTED.replace("DOMAIN", domain))
        here.service(f"of-{here.name}", 1)
    await asyncio.gather(ca.start(), east.start(), west.start())
    in_east, in_west = await east.ztunnel(), await west.ztunnel()
    of_east, of_west = (f"shop/of-{name}.shop.mesh.internal" for name in ("east", "west"))
    await in_west.until(lambda: bool(in_west.remote(of_east)), PATIENCE, "east's endpoints")
    await in_east.until(lambda: of_west in in_east.services, PATIENCE, "west's name")
    assert in_east.remote(of_west) == []
    assert Reported("TrustDomainNeedsOwnCa", "west.example") in east.problems()
