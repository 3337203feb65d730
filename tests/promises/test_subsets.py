"""A release's addresses for subsets, and the groups of Pods that it has stored, keep their meaning.

Envoys keep calling an address during an upgrade, so it must not stand for another version afterwards.
"""

import json

from peerd.gateway.subset_addresses import AddressReservations
from peerd.model.changes import TrustChange
from peerd.model.federation import Trust
from peerd.model.keys import SUBSET_RESERVATIONS
from peerd.model.resource import FEDERATED_SERVICE
from peerd.model.subset_addresses import decode_reservations
from peerd.peering.core.resources import decode_federated_service
from peerd.peering.core.snapshot import decode_snapshot
from tests.promises.addon_cluster import with_subsets
from tests.promises.samples import V0_9
from tests.support.builders.drafts import running_gateway
from tests.support.rigs.addon import ORDINARY, for_envoys
from tests.support.rigs.clusters import gone, put_all
from tests.support.rigs.hop import ISSUER
from tests.support.rigs.routing import change

RELEASED = json.loads((V0_9 / "subsets.json").read_text())


def upgraded():
    """North has just lost v1, so the first address rests."""
    mesh = with_subsets()
    change(mesh, "north", gone("Pod", "shop", "reviews-v1"))
    mesh.east.apply([*put_all(*running_gateway(), *RELEASED["services"]), TrustChange(Trust(), ISSUER)])
    return mesh.east


def test_each_address_leads_to_the_same_pods():
    east = upgraded()
    routes = {(to.port, to.target, to.selector) for to in east.subset_routes[f"{ORDINARY}:80"]}
    assert routes == {(to["port"], to["target"], to["selector"]) for to in RELEASED["routes"]}
    called = {address.partition(":")[0] for address in for_envoys(east, ORDINARY)}
    assert called >= {tree["spec"]["clusterIP"] for tree in RELEASED["services"][1:4]}


def test_no_reservation_moves():
    texts = [tree["metadata"]["annotations"][SUBSET_RESERVATIONS] for tree in RELEASED["services"]]
    live, reservations = list(map(decode_reservations, texts)), AddressReservations()
    reservations.update(dict(enumerate(live)), upgraded().subset_groups, RELEASED["at"])
    assert all(live[:4])
    assert reservations.addresses[:4] == live[:4]


def test_a_snapshot_keeps_the_groups_of_a_peers_pods():
    (west,) = decode_snapshot((V0_9 / "snapshot-with-groups").read_bytes()).values()
    (payload,) = (each.payload for each in west.stored(0).resources if each.type_url == FEDERATED_SERVICE)
    groups = decode_federated_service(payload).groups.groups
    assert [(dict(to.labels), to.healthy) for to in groups] == [
        ({"version": "v1"}, 1),
        ({"version": "v2"}, 1),
    ]
