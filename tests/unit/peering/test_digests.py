"""A peer's digests that cannot be used count as absent, and the service is still imported."""

import pytest

from peerd import limits
from peerd.api.peering.v1 import peering_pb2 as pb
from peerd.model.differences import Aspect, PolicyDigests
from peerd.peering.core.resources import decode_federated_service, service_payload
from tests.support.rigs.compared import serving


def received(policies):
    message = pb.FederatedService.FromString(service_payload(serving("west").exports["shop/reviews"]))
    message.summary.policies.CopyFrom(policies)
    return decode_federated_service(message.SerializeToString()).policies


@pytest.mark.parametrize(
    "policies",
    [
        pb.Policies(),
        pb.Policies(scheme=2),
        pb.Policies(scheme=1, selectors=[pb.SelectorDigest()] * (limits.COMPARED_SELECTORS.value + 1)),
        pb.Policies(scheme=1, selectors=[pb.SelectorDigest(labels=range(limits.COMPARED_LABELS.value + 1))]),
    ],
    ids=["no scheme", "another scheme", "selectors", "labels"],
)
def test_unusable_digests_are_dropped(policies):
    assert received(policies) is None


def test_only_known_words_are_kept():
    policies = pb.Policies(scheme=1, may_differ=["<b>" * 1000, "waypoint", "waypoint"])
    assert received(policies) == PolicyDigests(may_differ=(Aspect.WAYPOINT,))
