"""ztunnels before 1.28 get only values that they know (wire-contract §6 no. 18)."""

import pytest

from peerd.api.envoy import discovery_pb2 as discovery
from peerd.derive.local.service_entries import PASSTHROUGH
from peerd.model.address import HealthPolicy, LoadBalancing, Mode, Scope, Service, Workload
from peerd.xds.core.address import decode_address, encode_address, rejects_passthrough, without_passthrough


@pytest.mark.parametrize(
    ("version", "rejects"),
    [
        ("1.27.3", True),
        ("1.24.0-alpha.1", True),
        ("v1.27", True),
        ("1.28.0", False),
        ("1.28-dev", False),
        ("1.32-dev", False),
        ("2.1.0", False),
        ("65536.65536.65536", False),
        ("", False),
        ("demo", False),
    ],
)
def test_an_older_ztunnel_is_recognised_by_its_version(version, rejects):
    assert rejects_passthrough(version) is rejects


def response(*records):
    message = discovery.DeltaDiscoveryResponse(type_url="t", nonce="n", removed_resources=["gone"])
    return b"".join(encode_address(each).frame for each in records) + message.SerializeToString()


def records(message):
    resources = discovery.DeltaDiscoveryResponse.FromString(message).resources
    return [decode_address(each.resource.value) for each in resources]


ALL_WANTED = LoadBalancing((Scope.NODE,), Mode.STRICT, HealthPolicy.ALLOW_ALL)
OTHERS = (
    Workload("u", "u", "ns"),
    Service("s", "ns", "s.ns"),
    Service("a", "ns", "a.ns", load_balancing=ALL_WANTED),
)


def test_passthrough_services_lose_their_mode_and_nothing_else():
    through = Service("p", "ns", "p.ns", load_balancing=PASSTHROUGH)
    before = response(OTHERS[0], through, *OTHERS[1:])
    after = without_passthrough(before)
    plain = Service(
        "p", "ns", "p.ns", load_balancing=LoadBalancing((), Mode.UNSPECIFIED, HealthPolicy.ALLOW_ALL)
    )
    assert records(after) == [OTHERS[0], plain, *OTHERS[1:]]
    old, new = (discovery.DeltaDiscoveryResponse.FromString(each) for each in (before, after))
    assert [each.version for each in new.resources] == [each.version for each in old.resources]
    assert (new.type_url, new.nonce, list(new.removed_resources)) == ("t", "n", ["gone"])


def test_responses_without_passthrough_services_stay_unchanged():
    message = response(*OTHERS)
    assert without_passthrough(message) is message
