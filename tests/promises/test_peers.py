"""What a peer of the last release sends in mode split, which today's peerd lacks, is still understood."""

import base64
import json

from peerd.peering.core.resources import decode_federated_service, decode_peer_info
from tests.promises.samples import V0_12

SENT = {
    name: base64.b64decode(text) for name, text in json.loads((V0_12 / "split-peer.json").read_text()).items()
}


def test_its_peerd_signs_although_it_has_an_istiod():
    trust = decode_peer_info(SENT["PeerInfo"]).trust
    assert (trust.signs, trust.standalone, trust.issuer) == (True, False, trust.roots[0].key_sha256)


def test_its_service_has_its_name_and_its_pods():
    service = decode_federated_service(SENT["FederatedService"])
    assert (service.global_host, [each.healthy for each in service.capacity]) == (
        "cart.shop.mesh.internal",
        [2],
    )
