"""Compares peerd with recordings of two clusters that ran open source Istio.

Only `*.svc.cluster.local` is compared, because Istio has no `mesh.internal`. peerd differs from Istio on
purpose in a few places. The comments below explain these differences.
"""

import json
from pathlib import Path

import pytest

from peerd.model.address import Workload
from tests.support.oracles.golden import address_json, changes
from tests.support.reported import Reported
from tests.support.rigs.clusters import Cluster, remote_gateway

GOLDEN = Path(__file__).with_name("golden_multi")
EXPECTED = json.loads((GOLDEN / "expected-east.json").read_bytes())["addresses"]
SPLIT = "west/SplitHorizonWorkload/istio-system/eastwest/198.51.100.20/"

# istiod counted every endpoint, peerd counts only ready ones (D27). One Pod of `reviews` is not ready.
CAPACITY = {"reviews": 2, "headless": 2}
# This service exists only in west. East has neither the Service nor its Namespace.
ONLY_WEST = "only-west/ratings.only-west.svc.cluster.local"


@pytest.fixture(scope="module")
def east():
    """Return east, linked to west. The Gateway's annotation allows takeovers without a Service in east.

    golden/test_derive_kubernetes.py tests that peerd reads the same objects from an API server as from files.
    """
    recorded = {name: changes((GOLDEN / f"{name}.yaml").read_bytes()) for name in ("east", "west")}
    west = Cluster("west", recorded["west"])
    allowed = {"peering.peerd.io/allow-takeover": "true"}
    gateway = remote_gateway("west", "west", "198.51.100.20", annotations=allowed)
    east = Cluster("east", [*recorded["east"], gateway])
    east.pull("west", west)
    return east


def local_names(services):
    return {name: entry for name, entry in services.items() if name.endswith(".svc.cluster.local")}


def service_as_istiod_has_it(name):
    expected = json.loads(json.dumps(EXPECTED[name]["service"]))
    # Keep only the VIPs of east's network, because clients in east cannot reach VIPs of other networks.
    own = [entry for entry in expected.get("addresses", ()) if entry["network"] == "east"]
    expected["addresses"] = own
    if "subject_alt_names" in expected:
        expected["subject_alt_names"].sort()  # istiod's order differs from run to run
    if name == ONLY_WEST:
        del expected["ip_families"]  # istiod takes the IP families from west's addresses
    return expected


@pytest.mark.parametrize("name", sorted(name for name in EXPECTED if "service" in EXPECTED[name]))
def test_a_service_is_what_istiod_makes_of_it(east, name):
    actual = address_json(east.service(name))["service"]
    if name == ONLY_WEST:
        # istiod uses west's VIP. peerd assigns addresses in east's network instead, one per IP family.
        assert [entry["network"] for entry in actual["addresses"]] == ["east", "east"]
        actual["addresses"] = []
    actual.setdefault("addresses", [])
    assert actual == service_as_istiod_has_it(name)


@pytest.mark.parametrize("name", sorted(name for name in EXPECTED if name.startswith(SPLIT)))
def test_a_coalesced_remote_workload_has_istiods_shape(east, name):
    key = name.removeprefix(SPLIT)
    service, namespace = key.partition("/")[2].split(".")[:2]
    (workload,) = [each for each in east.workloads_of(key) if each.network == "west"]
    assert workload.uid.startswith(f"autogen.west.{namespace}.{service}.")
    assert workload.name == workload.uid
    actual = address_json(workload)["workload"]
    actual["services"] = local_names(actual["services"])
    # peerd gives the workload a locality, but istiod does not (D27).
    assert actual.pop("locality") == {"region": "us", "zone": "us-1"}
    expected = json.loads(json.dumps(EXPECTED[name]["workload"]))
    expected["uid"] = expected["name"] = workload.uid
    expected["capacity"] = CAPACITY.get(service, expected["capacity"])
    assert actual == expected


@pytest.mark.parametrize("name", sorted(name for name in EXPECTED if name.startswith("east//Pod/")))
def test_a_local_pod_is_unchanged_but_for_its_global_names(east, name):
    actual = address_json(east.addresses[name])["workload"]
    actual["services"] = local_names(actual["services"])
    assert actual == EXPECTED[name]["workload"]


def test_the_gateway_workload_is_istiods_with_the_real_port_and_names_for_metrics(east):
    expected = dict(EXPECTED["NetworkGateway/west/198.51.100.20/0"]["workload"])
    expected |= {"cluster_id": "west", "workload_name": expected["service_account"]}  # §5.9
    expected["uid"] = expected["name"] = "NetworkGateway/west/198.51.100.20/15008"
    assert address_json(east.addresses[expected["uid"]])["workload"] == expected


def test_except_for_global_names_only_what_istiod_serves_is_served(east):
    remote = {record.uid for record in east.addresses.values() if isinstance(record, Workload)}
    assert len([uid for uid in remote if uid.startswith("autogen.")]) == len(
        [name for name in EXPECTED if name.startswith(SPLIT)]
    )
    others = {name for name in east.addresses if not name.startswith(("autogen.", "NetworkGateway/"))}
    assert {name for name in others if not name.endswith(".mesh.internal")} == {
        name for name in EXPECTED if not name.startswith(("NetworkGateway/", SPLIT))
    }


def test_unequal_ports_are_reported_on_the_service(east):
    assert east.problems("Service/shop/ports") == [
        Reported("DefinitionsDiffer", "80/TCP, 90/TCP in cluster west")
    ]
