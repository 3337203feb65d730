"""Whole peerds whose pins follow a renewed CA."""

import shutil
import time
from datetime import UTC, datetime, timedelta

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding

from peerd.identity import ca_create, ca_rotate
from peerd.identity.ca_bundle import load_bundle
from peerd.limits import SUCCESSION_BYTES
from peerd.model.federation import PeerState
from peerd.model.keys import EXPORT_TO, IMPORTERS, ISSUER
from peerd.peering.core.messages import Hello
from peerd.peering.renewals.exchange import SUCCESSION_METHOD
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.http2 import Http2Channel
from peerd.transport.tls import FixedTls, public_key_sha256
from tests.support.builders.identities import material
from tests.support.waiting import until


@pytest.fixture
def certs(certificates, tmp_path):
    return shutil.copytree(certificates, tmp_path / "certs")


@pytest.fixture
def pair(new_peerd, certs):
    return [new_peerd(name, certificates=certs) for name in ("east", "west")]


def key(certs, name):
    return public_key_sha256(load_bundle(certs / name, time.time()).certificate)


def renew(certs, name):
    ca_rotate.new_issuer(certs / name, ca_create.load_root(certs), time.time(), days=30, use_rsa=True)


def annotate(cluster, file, annotation, value):
    first, *others = yaml.safe_load_all((cluster.manifests / f"{file}.yaml").read_text())
    first["metadata"].setdefault("annotations", {})[annotation.name] = value
    cluster.write(file, yaml.safe_dump_all([first, *others]))


def pin(cluster, other, certs):
    cluster.link(other.name, other.peer_port)
    annotate(cluster, f"peer-{other.name}", ISSUER, key(certs, other.name))


async def imports(cluster, other):
    await cluster.until_peer(other, lambda row: row.status.state is PeerState.LIVE and row.counts.services)


async def run_once(cluster, logs):
    logs.clear()
    await cluster.start()
    await until(lambda: any(event["event"] == "serving_peers" for event in logs))
    await cluster.stop()


async def test_an_open_link_learns_of_the_new_ca_at_once_and_keeps_a_restricted_export(pair, certs):
    east, west = pair
    east.service("pay", 1)
    annotate(east, "pay", EXPORT_TO, "west")
    for cluster, other in (pair, pair[::-1]):
        pin(cluster, other, certs)
        await cluster.start()
    await imports(west, "east")
    old = key(certs, "west")
    renew(certs, "west")
    await east.until_peer("west", lambda row: row.remote.issuers == (key(certs, "west"), old))
    await west.stop()
    (west.state / "imports").unlink()
    await west.start()
    await imports(west, "east")
    (row,) = await east.page("/debug/peers")
    assert (row["pinnedIssuers"], row["followsRenewals"]) == ([key(certs, "west"), old], True)


async def test_a_link_that_was_never_up_follows_two_renewals_and_remembers_them(pair, certs, logs):
    east, west = pair
    pin(east, west, certs)
    west.service("reviews", 1)
    for _ in range(2):
        await run_once(west, logs)
        renew(certs, "west")
    await west.start()
    await east.start()
    await imports(east, "west")
    await until(lambda: key(certs, "west").encode() in (east.state / "issuers").read_bytes(), retry=OSError)
    await west.stop()
    await east.stop()
    await east.start()
    await east.until_peer("west", lambda row: row.counts.services)


async def test_an_importer_without_a_link_is_never_refused(pair, certs, logs):
    east, west = pair
    annotate(east, "system", IMPORTERS, f"west={key(certs, 'west')}")
    east.service("pay", 1)
    west.link("east", east.peer_port)
    await run_once(west, logs)
    renew(certs, "west")
    await east.start()
    await west.start()
    await imports(west, "east")
    assert not [event for event in logs if event["event"] == "peer_refused"]


async def test_another_cluster_under_the_root_is_refused_both_ways(pair, certs, new_peerd, logs):
    """It has west's id and address, and a true history of its own CAs."""
    east, west = pair
    north = new_peerd("north", certificates=certs, peer_port=west.peer_port, cluster_id="west")
    pin(east, west, certs)
    north.link("east", east.peer_port)
    await run_once(north, logs)
    renew(certs, "north")
    await east.start()
    await north.start()
    for cluster, other in ((east, "west"), (north, "east")):
        await cluster.until_peer(other, lambda row: row.status.state is PeerState.REFUSED)
    assert east.peer("west").remote.issuers == (key(certs, "west"),)
    assert any(event["event"] == "peer_succession_refused" for event in logs)


@pytest.mark.parametrize("is_exact", [True, False])
async def test_a_restore_drill_leaves_the_pin_with_the_original(pair, certs, new_peerd, logs, is_exact):
    """The copy has west's succession key and another CA. An exact one even has west's lineage."""
    east, west = pair
    west.service("reviews", 1)
    for cluster, other in (pair, pair[::-1]):
        pin(cluster, other, certs)
    await run_once(west, logs)
    copy = new_peerd("north", certificates=certs, cluster_id="west")
    copy.state.mkdir(exist_ok=True)
    for name in ("succession", "lineage") if is_exact else ("succession",):
        shutil.copy(west.state / name, copy.state)
    copy.link("east", east.peer_port)
    for cluster in (east, west, copy):
        await cluster.start()
    state = PeerState.LIVE if is_exact else PeerState.REFUSED
    await copy.until_peer("east", lambda row: row.status.state is state)
    await imports(east, "west")
    old = key(certs, "west")
    assert east.peer("west").remote.issuers[0] == old
    renew(certs, "west")
    await east.until_peer("west", lambda row: row.remote.issuers == (key(certs, "west"), old))


@pytest.mark.parametrize("dials", [True, False])
async def test_a_revoked_ca_names_no_successor(pair, certs, logs, dials):
    east, west = pair
    pin(east, west, certs)
    if dials:
        annotate(east, "system", IMPORTERS, f"west={key(certs, 'west')}")
        (east.manifests / "peer-west.yaml").unlink()
        west.link("east", east.peer_port)
    root, now = ca_create.load_root(certs), datetime.now(UTC)
    entry = x509.RevokedCertificateBuilder(
        load_bundle(certs / "west", time.time()).certificate.serial_number, now
    )
    listed = x509.CertificateRevocationListBuilder(root.certificate.subject, now, now + timedelta(1))
    signed = listed.add_revoked_certificate(entry.build()).sign(root.key, hashes.SHA256())
    (certs / "east/ca-crl.pem").write_bytes(signed.public_bytes(Encoding.PEM))
    await run_once(west, logs)
    renew(certs, "west")
    await east.start()
    await west.start()
    dialler, other = (west, "east") if dials else (east, "west")
    await dialler.until_peer(other, lambda row: row.status.state is PeerState.REFUSED)
    assert any("revoked" in event["reason"] for event in logs if event["event"] == "peer_succession_refused")


async def test_a_peer_that_lacks_the_method_still_serves_a_renewed_cluster(pair, certs, logs, monkeypatch):
    east, west = pair
    monkeypatch.setattr("peerd.app.federation.SUCCESSION_METHOD", "/another")
    east.service("pay", 1)
    pin(west, east, certs)
    await run_once(west, logs)
    renew(certs, "west")
    await east.start()
    await west.start()
    await imports(west, "east")


async def test_a_proof_is_read_up_to_its_limit(pair, certs, logs):
    east, _ = pair
    await east.start()
    await until(lambda: any(event["event"] == "serving_peers" for event in logs))
    channel = Http2Channel(
        "127.0.0.1", east.peer_port, tls=FixedTls(material(load_bundle(certs / "west", time.time())))
    )

    async def send(size):
        stream = await channel.open(SUCCESSION_METHOD, Hello("west", "one").metadata())
        await stream.send(bytes(size))
        return await stream.receive()

    assert await send(SUCCESSION_BYTES.value) == b""
    with pytest.raises(StreamClosed) as refused:
        await send(SUCCESSION_BYTES.value + 1)
    await channel.close()
    assert refused.value.code is StatusCode.RESOURCE_EXHAUSTED
