"""A change of Pods that leaves their number alone reaches the importer, after the delay of small changes."""

from msgspec.structs import replace

from peerd.model.address import Locality
from peerd.model.federation import Capacity, FederatedService
from peerd.peering.core.resources import decode_capacity, service_payload, split_summary
from peerd.peering.core.steady import SteadyExports

HOSTS = "reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"
BEFORE = FederatedService("reviews", "shop", *HOSTS, capacity=(Capacity("west", Locality(), 6),))
AFTER = replace(BEFORE, endpoints_digest=7)


def test_a_new_digest_waits_until_the_pods_are_stable():
    exports = SteadyExports()
    exports.put([("shop/reviews", BEFORE)], 0)
    assert exports.put([("shop/reviews", AFTER)], 100) == exports.due(104) == []
    assert exports.due(105) == [("shop/reviews", AFTER)]


def test_an_importer_that_knows_the_summary_takes_the_new_digest():
    _, rest = split_summary(service_payload(AFTER))
    assert decode_capacity(BEFORE, rest) == AFTER
