"""What mode addon predicts for the calls of one caller."""

from types import SimpleNamespace

import pytest

from peerd.addon.routing.real_shares import weights_for_caller
from peerd.model.address import Locality
from peerd.model.federation import Capacity

NEAR, FAR = Locality("us", "a"), Locality("us", "b")


@pytest.mark.parametrize(("of_all", "of_nearest"), [(2, 1), (3, 1), (30, 10)])
def test_the_nearest_of_our_pods_have_only_their_part_of_our_weight(of_all, of_nearest):
    """Three Pods weigh 2 while entries replace them, and a new Pod has none yet."""
    name = SimpleNamespace(
        cluster="east",
        is_ordinary=False,
        is_mixed=True,
        has_waypoint=True,
        serves_locally=True,
        preference=SimpleNamespace(levels=3, stays_on_node=False),
        local_endpoints=(Capacity("east", NEAR, 1), Capacity("east", FAR, 2)),
        local_weight=of_all,
    )
    assert weights_for_caller(name, (), NEAR) == {"east": of_nearest}
