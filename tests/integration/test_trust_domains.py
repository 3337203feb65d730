"""Two whole control planes with different trust domains and roots (decisions D14, D29)."""

import json

import pytest

from peerd.identity import ca_create, pem
from peerd.model.federation import PeerState
from tests.support.builders import cas
from tests.support.builders.identities import START
from tests.support.builders.kube_objects import SYSTEM, kube_object, remote_gateway
from tests.support.rigs.peerds import Cluster

ROOTS = {name: ca_create.make_root(name, START) for name in ("east", "west")}


class Domain(Cluster):
    """A cluster whose mesh configuration names its trust domain and the other roots that it trusts."""

    def trust(self, peer, roots, suffix=""):
        """Trust *roots*, and link to *peer*. Each trust domain is its cluster's name followed by *suffix*."""
        trusted = [
            {"pem": pem.write_certificates(root.certificate).decode(), "trustDomains": [domain + suffix]}
            for domain, root in roots.items()
        ]
        mesh = json.dumps({"trustDomain": self.name + suffix, "caCertificates": trusted})
        notes = {"gateway.istio.io/trust-domain": peer.name + suffix}
        link = remote_gateway(
            f"peer-{peer.name}", f"{peer.name}-net", "127.0.0.1", control=peer.peer_port, annotations=notes
        )
        objects = [kube_object("ConfigMap", "istio", SYSTEM, data={"mesh": mesh}), link]
        self.write("mesh", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


@pytest.fixture
async def clusters(tmp_path, new_peerd):
    """Return east and west. West trusts east's root, and runs."""
    for name, root in ROOTS.items():
        ca_create.write_new(tmp_path / "certs" / name, cas.cluster_files(root, name, START))
    east, west = (new_peerd(name, Domain, tmp_path / "certs", trust_domain="") for name in ROOTS)
    west.trust(east, {"east": ROOTS["east"]})
    await west.start()
    return east, west


def is_live(row):
    return row.status.state is PeerState.LIVE


async def test_a_root_that_is_not_configured_is_refused_until_it_is(clusters):
    east, west = clusters
    east.trust(west, {})
    await east.start()
    await east.until_peer("west", lambda row: "which this cluster does not trust" in row.status.last_error)
    east.trust(west, {"west": ROOTS["west"]})
    await east.until_peer("west", is_live)
    await west.until_peer("east", is_live)


async def test_a_root_of_another_trust_domain_is_not_trusted_for_the_peer(clusters):
    """East trusts west's root only for the trust domain `north`."""
    east, west = clusters
    east.trust(west, {"north": ROOTS["west"]})
    await east.start()
    await east.until_peer(
        "west", lambda row: "no root is known for trust domain 'west'" in row.status.last_error
    )


async def test_clusters_that_move_to_new_trust_domains_find_each_other_again(clusters):
    east, west = clusters
    east.trust(west, {"west": ROOTS["west"]})
    await east.start()
    await east.until_peer("west", is_live)
    await west.until_peer("east", is_live)

    west.trust(east, {"east": ROOTS["east"]}, "2")
    east.trust(west, {"west": ROOTS["west"]}, "2")

    for cluster, peer in ((east, "west"), (west, "east")):
        await cluster.until_peer(
            peer, lambda row, peer=peer: is_live(row) and row.counts.info.trust_domain == f"{peer}2"
        )
