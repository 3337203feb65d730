"""A released peer's digests of policies, routes and DestinationRules still match ours.

Otherwise waypoints would stop balancing across clusters during an upgrade.
"""

import base64
import json

import msgspec
import pytest

from peerd.peering.core.resources import decode_federated_service
from tests.promises.samples import V0_12, contains
from tests.support.rigs.two_waypoints import calls_peer, gateway, learn, linked

EXPORTS = json.loads((V0_12 / "exports.json").read_text())


def released_export(sample):
    return decode_federated_service(base64.b64decode(EXPORTS[sample]["payload"]))


@pytest.mark.parametrize("sample", EXPORTS)
def test_a_released_export_is_read_completely(sample):
    fields = dict(EXPORTS[sample]["fields"])
    assert (fields.pop("offered"), fields.pop("endpoints_digest")) == (100, 0)  # these said nothing
    assert contains(msgspec.to_builtins(released_export(sample)), fields)


@pytest.mark.parametrize(
    ("sample", "ours"),
    [(sample, ours) for sample, export in EXPORTS.items() for ours in export if ours.startswith("objects")],
)
def test_our_waypoint_and_a_released_one_with_the_same_rules_balance_across_both_clusters(sample, ours):
    east, west = linked(EXPORTS[sample][ours], EXPORTS[sample]["objects"])
    west.exports["shop/reviews"] = released_export(sample)
    learn(east, west)
    assert (calls_peer(east), gateway(east)) == (True, "passes")
