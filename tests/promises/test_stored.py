"""Released state directories and generated objects still open, and the debug pages keep their fields."""

import asyncio
import json
import shutil
import time
from contextlib import asynccontextmanager

import msgspec
import pytest
from google.protobuf.json_format import MessageToDict

from peerd.api.peering.v1 import peering_pb2
from peerd.gateway.manifests import workloads
from peerd.identity.holders import Holders, Longest
from peerd.identity.long_lived import InCluster
from peerd.kube.client import KubeClient
from peerd.model.federation import DataPlaneAddress, GatewayRecord
from peerd.model.kube import kinds
from peerd.model.resource import FEDERATED_SERVICE
from peerd.peering.core.messages import parse_hello
from peerd.peering.core.resources import decode_federated_service, service_payload
from peerd.peering.core.snapshot import decode_snapshot
from peerd.peering.persistence import ImportJournal
from peerd.publish.snapshot_stores import InConfigMap
from peerd.sources.decode import decode_tree
from tests.promises.names import paths, promised
from tests.promises.samples import HERE, SETTINGS, V0_2, V0_3, V0_4, V0_5, V0_12, Restored, contains, served
from tests.support.builders.generated_objects import NOBODY, NORTH, Process, endpoints, entry, puts
from tests.support.builders.manifests import remote_gateway
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.derived import derive
from tests.support.rigs.gateway_objects import INSTALLATION
from tests.support.rigs.ports import unused_ports
from tests.support.waiting import until

STATES = {
    "2cf9844": (HERE / "state-1", {}),
    "e8cff3d2": (V0_2 / "state", SETTINGS),
    "31d59e47": (V0_3 / "state", {"share_view": "on", "count_traffic": "off", "heartbeat_seconds": 300}),
    "2061d1de": (V0_5 / "state", {"share_view": "on", "count_traffic": "off"}),
    "83b445df": (V0_12 / "state", {"share_view": "on", "count_traffic": "off"}),
}
GENERATED = json.loads((V0_2 / "generated.json").read_text())
EXPECTED = json.loads((V0_2 / "state" / "expected.json").read_text())
THIRD_GENERATED = json.loads((V0_3 / "generated.json").read_text())
THIRD_EXPECTED = json.loads((V0_3 / "state" / "expected.json").read_text())
LONGEST = Longest(seconds=90 * 24 * 3600, until=4_102_444_800)


@asynccontextmanager
async def restored(release, root, certificates):
    """Run the current peerd on the state directory of *release*."""
    sample, settings = STATES[release]
    cluster = Restored(sample, root / release, certificates, **settings)
    if release == "31d59e47":  # the policies of a stale peer are not compared
        journal = ImportJournal(cluster.state / "imports")
        journal.set_heartbeat(journal.load()[0].peer, time.time())
        journal.close()
    await cluster.start()
    try:
        yield cluster
    finally:
        await cluster.close()


@pytest.fixture
async def east(release, tmp_path, certificates):
    async with restored(release, tmp_path, certificates) as cluster:
        yield cluster


@pytest.mark.parametrize("release", ["2cf9844"])
async def test_the_first_state_directory_is_read_completely(east):
    ztunnel = await east.ztunnel()
    addresses = {name: service["addresses"] for name, service in served(ztunnel).items()}
    assert addresses == json.loads((HERE / "state-1" / "addresses.json").read_text())
    assert "books/reviews.books.svc.cluster.local" in ztunnel.services, "the takeover must be restored"
    assert (await east.page("/debug/overview"))["lineage"] == (
        HERE / "state-1" / "lineage"
    ).read_text().strip()


@pytest.mark.parametrize("release", ["e8cff3d2"])
async def test_a_state_directory_with_an_automatic_link_is_read_completely(east):
    """The manifests have no link to west. The only link is in the file `links`."""
    assert served(await east.ztunnel()) == EXPECTED["served"]
    (west,) = east.peerd.federation.table.snapshot()
    assert west.remote.automatic
    assert west.counts.view is not None
    assert contains(msgspec.to_builtins(west.counts.info), EXPECTED["info"])
    assert east.peerd.identity.certificates.holders.longest == LONGEST

    metadata = {"name": "istio-ca-crl", "namespace": "istio-system"}
    damaged = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"ca-crl.pem": "?"}}
    east.write("crl", json.dumps(damaged))
    await until(lambda: east.page("/debug/diagnostics"), lambda page: "istio-ca-crl" in str(page))
    assert east.peerd.gateways.revocations.serials == ("1234", "abcdef")


@pytest.mark.parametrize("place", ["state directory", "snapshot"])
async def test_imports_inventories_and_trusted_domains_are_restored(place, tmp_path, certificates):
    """The imports have names for one Pod and for one cluster. The service legacy is from an inventory."""
    east = Restored(V0_3 / "state", tmp_path / "east", certificates, snapshot_dir=str(tmp_path))
    if place == "snapshot":
        (east.state / "imports").unlink()
        shutil.copy(V0_3 / "snapshot", tmp_path)
    await east.start()
    try:
        assert served(await east.ztunnel()) == THIRD_EXPECTED["served"]
        assert contains((await east.page("/debug/overview"))["trustedDomains"], THIRD_EXPECTED["trusted"])
    finally:
        await east.close()


def test_a_stored_import_keeps_its_closed_names_and_its_waypoints_digest(tmp_path):
    journal = ImportJournal(tmp_path / shutil.copy(V0_4 / "state" / "imports", tmp_path))
    (west,) = journal.load()
    journal.close()
    protection = {
        stored.name: msgspec.to_builtins(decode_federated_service(stored.payload).protection)
        for stored in west.resources
        if stored.type_url == FEDERATED_SERVICE
    }
    assert contains(protection, json.loads((V0_4 / "state" / "expected.json").read_text())["protection"])


@pytest.mark.parametrize("release", ["2061d1de"])
async def test_a_state_directory_keeps_a_moved_pin(east, release):
    """Both clusters have renewed their CAs. The link still pins west's first one."""
    expected = json.loads((HERE / release / "state" / "expected.json").read_text())
    assert served(await east.ztunnel()) == expected["served"]
    (west,) = await east.page("/debug/peers")
    assert west["pinnedIssuers"][0] == expected["cas"]["west"][1]


@pytest.mark.parametrize("release", ["83b445df"])
async def test_a_state_directory_keeps_its_addresses_and_imports(east, release):
    expected = json.loads((HERE / release / "state" / "expected.json").read_text())
    assert served(await east.ztunnel()) == expected["served"]


async def test_a_snapshot_is_restored(tmp_path, certificates):
    folder = V0_12
    expected = json.loads((folder / "state" / "expected.json").read_text())
    east = Restored(folder / "state", tmp_path / "east", certificates, snapshot_dir=str(tmp_path))
    (east.state / "imports").unlink()
    shutil.copy(folder / "snapshot", tmp_path)
    await east.start()
    try:
        assert served(await east.ztunnel()) == expected["served"]
    finally:
        await east.close()


def test_a_snapshot_says_which_services_have_only_unready_pods():
    (west,) = decode_snapshot((V0_12 / "snapshot").read_bytes()).values()
    payloads = (each.payload for each in west.stored(0).resources if each.type_url == FEDERATED_SERVICE)
    unready = {service.name: service.pods_unready for service in map(decode_federated_service, payloads)}
    assert unready == {"cart": False, "orders": False, "stock": True}


def test_a_snapshot_says_which_ports_the_pods_have():
    (west,) = decode_snapshot((V0_12 / "snapshot").read_bytes()).values()
    payloads = (each.payload for each in west.stored(0).resources if each.type_url == FEDERATED_SERVICE)
    (orders,) = (service for service in map(decode_federated_service, payloads) if service.name == "orders")
    assert [sorted(each.ports) for each in orders.port_sets] == [[80, 9090], [9090]]


async def test_the_config_map_of_imports_keeps_every_field_of_its_services():
    api = FakeObjects()
    api.put("configmaps", THIRD_GENERATED["snapshot"])
    (west,) = decode_snapshot(await InConfigMap(KubeClient(api), "istio-system").read() or b"").values()
    assert contains(msgspec.to_builtins(west.origin), THIRD_EXPECTED["origin"])
    payloads = [each.payload for each in west.stored(0).resources if each.type_url == FEDERATED_SERVICE]
    assert len(payloads) == 3
    for payload in payloads:
        both = service_payload(decode_federated_service(payload)), payload
        assert contains(*(MessageToDict(peering_pb2.FederatedService.FromString(each)) for each in both))


@pytest.mark.parametrize(("folder", "expected"), [(V0_2, EXPECTED), (V0_3, THIRD_EXPECTED)])
def test_stored_imports_keep_every_resource_and_the_history_of_the_gateway(folder, expected, tmp_path):
    journal = ImportJournal(tmp_path / shutil.copy(folder / "state" / "imports", tmp_path))
    (west,) = journal.load()
    journal.close()
    assert sorted(f"{each.type_url} {each.name}" for each in west.resources) == expected["resources"]
    assert contains(msgspec.to_builtins(west.history), expected["history"])
    assert contains(msgspec.to_builtins(west.origin), expected.get("origin"))


async def test_debug_pages_keep_their_fields_and_metrics_their_names(tmp_path, certificates):
    """No state directory fills all fields, so this reads the pages of several."""
    bad = "apiVersion: v1\nkind: Service\nmetadata: {name: a, namespace: b}\nspec: {selector: 5}\n"
    lacking, text = set(promised("pages")), ""
    for release in STATES:
        async with restored(release, tmp_path, certificates) as east:
            east.write("bad", bad)
            await east.ztunnel()
            await until(lambda: east.page("/debug/diagnostics"), lambda page: "Service/b/a" in str(page))
            for route in {name.split()[0] for name in lacking}:
                lacking -= {f"{route} {path}" for path in paths(await east.page(route))}
            text += await east.page("/metrics")
            for route in ("/", "/ready", "/version"):
                assert await east.page(route)
    assert lacking == set()

    only_with_an_api_server = {
        "peerd_api_requests_total", "peerd_events_total", "peerd_istiod_flags_wrong",
        "peerd_leftover_secrets", "peerd_name_trouble_since", "peerd_troubled_names", "peerd_writes",
        "peerd_writes_pending",
    }  # fmt: skip
    for name in set(promised("metrics")) - only_with_an_api_server:
        assert name.removesuffix("_total") in text, name


async def test_the_probe_page_keeps_its_fields(new_peerd):
    east, (control, data) = new_peerd("east"), unused_ports(2)
    east.write("link", remote_gateway("west", ["127.0.0.1"], control).replace("15008", str(data)))
    await east.start()
    await east.until_peer("west", lambda row: row.status.last_error)
    page = await east.page("/debug/probe?gateway=istio-system/peer-west")
    assert set(promised("probe")) <= set(paths(page))


def test_the_introduction_of_a_released_member_is_understood():
    member = parse_hello(json.loads((V0_2 / "hello.json").read_text())).member
    assert (member.cluster, member.network, member.service_account) == ("west", "west-net", "peerd")
    assert [(each.value, each.control_port) for each in member.addresses] == [
        ("127.0.0.1", EXPECTED["info"]["addresses"][0]["control_port"])
    ]


@pytest.mark.parametrize(
    "objects", [json.loads((HERE / "generated-1.json").read_text()), GENERATED["entries"]]
)
async def test_released_generated_objects_are_recognised(objects):
    api = FakeObjects()
    for each in objects:
        api.put(each["plural"], each["object"])
    before = {name for plural, _, name in api.objects if plural != "serviceimports"}
    process = Process(api)
    process.kept.update(puts(entry(), endpoints(), endpoints(NORTH)))
    process.kept.start(NOBODY)
    await process.settle()
    assert set(process.names()) == before

    successor = Process(api)
    successor.kept.start(NOBODY)
    await successor.settle()
    assert successor.names() == []


async def test_generated_objects_for_one_pod_and_one_cluster_are_recognised():
    api = FakeObjects()
    for each in THIRD_GENERATED["entries"]:
        api.put(each["plural"], each["object"])
    process = Process(api)
    process.kept.start(NOBODY)
    await process.settle(5)
    assert process.names() == []


def test_a_pending_automatic_link_stays_pending():
    (west,) = derive(json.dumps(THIRD_GENERATED["link"])).peers.values()
    assert (west.cluster, west.automatic, west.pending) == ("west", True, True)


def test_a_generated_link_keeps_its_owner_its_pin_and_its_record_of_addresses():
    (west,) = derive(json.dumps(GENERATED["link"])).peers.values()
    assert (west.cluster, west.automatic, west.revision, west.issuer) == ("west", True, "default", "b" * 64)
    current = DataPlaneAddress("IPAddress", "203.0.113.9", 15008, 15012)
    assert west.record == GatewayRecord((current,), (("203.0.113.7", 15008),))


def test_the_objects_of_a_gateway_keep_their_names_and_selectors():
    """An API server refuses to change the selector of a Deployment."""
    objects = workloads(decode_tree(kinds.GATEWAY, GENERATED["gateway"]), {}, INSTALLATION)
    now = {str(ref): tree.get("spec", {}).get("selector") for ref, tree in objects.items()}
    assert {name: now[name] for name in GENERATED["selectors"]} == GENERATED["selectors"]


async def test_the_lease_of_long_lived_certificates_is_read():
    api, holders = FakeObjects(), Holders()
    api.put("leases", GENERATED["lease"])
    reading = asyncio.ensure_future(InCluster(holders, KubeClient(api), "istio-system").run())
    await until(lambda: holders.complete, pause=0)
    reading.cancel()
    assert holders.longest == LONGEST
