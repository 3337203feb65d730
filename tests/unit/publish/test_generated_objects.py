"""Generated objects follow all changes. An object is deleted only with proof that it is no longer wanted."""

import msgspec
import pytest

from peerd.limits import GENERATED_BYTES, hits
from peerd.model.federation import FederatedName
from peerd.model.generated import GeneratedPort, SyntheticWaypoint
from peerd.model.keys import ENTRY_CLUSTERS
from tests.support.builders.generated_objects import (
    NOBODY,
    NORTH,
    WEST,
    Process,
    endpoints,
    entry,
    key_of,
    puts,
)
from tests.support.fakes.fake_objects import FakeObjects
from tests.support.rigs.peering import service


async def started(*generated, unheard=NOBODY, api=None):
    rig = Process(api or FakeObjects())
    rig.kept.update(puts(*generated))
    rig.kept.start(unheard)
    await rig.settle()
    return rig


def spec(rig, plural="serviceentries", name="autogen.shop.reviews"):
    return rig.api.get(plural, "shop", name)["spec"]


async def test_nothing_is_written_before_the_first_derivation_is_complete():
    rig = Process(FakeObjects())
    rig.kept.update(puts(entry()))
    await rig.settle()
    assert rig.api.requests == []
    rig.kept.start(NOBODY)
    await rig.settle()
    assert rig.names() == ["autogen.shop.reviews"]


async def test_an_entry_lags_until_it_is_written_with_its_target_ports():
    exported, rig = service("reviews"), await started()
    assert not rig.kept.entry_lags(exported)  # it has no global name
    for target in (0, 8080):
        rig.kept.update(puts(entry(ports=(GeneratedPort(80, "http", "HTTP", target),))))
        assert rig.kept.entry_lags(exported)
        await rig.settle()
        assert not rig.kept.entry_lags(exported)


async def test_only_what_changed_is_written():
    rig = await started(entry(), endpoints())
    before = len(rig.api.writes)
    rig.kept.update(puts(endpoints(weight=3)))
    rig.kept.update(puts(entry()))
    await rig.settle()
    assert len(rig.api.writes) == before + 1
    assert spec(rig, "workloadentries", endpoints().name)["weight"] == 3


async def test_service_entries_come_first_and_go_last():
    rig = await started(endpoints(), entry())
    assert [plural for _, plural, *_ in rig.api.writes] == ["serviceentries", "workloadentries"]
    rig.kept.update([(key_of(entry()), None), (key_of(endpoints()), None)])
    await rig.settle()
    assert [plural for _, plural, *_ in rig.api.writes[2:]] == ["workloadentries", "serviceentries"]
    assert rig.api.objects == {}


async def test_nothing_is_remembered_of_a_service_that_has_gone():
    rig = await started(entry(), endpoints())
    rig.kept.update([(key_of(entry()), None), (key_of(endpoints()), None)])
    await rig.settle()
    assert [name for name, table in vars(rig.kept).items() if isinstance(table, dict | set) and table] == []


async def test_a_synthetic_waypoint_gets_its_address_while_a_peer_is_silent_and_is_deleted_later():
    host = "autogen-reviews.shop.svc.cluster.local"
    synthetic = SyntheticWaypoint("shop", "autogen-reviews", host)
    rig = await started(synthetic, unheard=frozenset({NORTH}))
    await rig.settle(2)
    status = rig.api.get("gateways", "shop", "autogen-reviews")["status"]
    assert status["addresses"] == [{"type": "Hostname", "value": host}]
    rig.kept.update([(key_of(synthetic), None)])
    rig.kept.start(NOBODY)
    await rig.settle(2)
    assert rig.api.objects == {}


async def test_unneeded_objects_are_deleted_at_the_next_start():
    first = await started(entry(), endpoints(), endpoints(NORTH))
    second = Process(first.api)
    second.kept.update(puts(entry(), endpoints()))
    await second.settle()
    assert len(second.names()) == 3
    second.kept.start(NOBODY)
    await second.settle()
    assert second.names() == ["autogen.shop.reviews", "autogen.west.shop.reviews.0123abcd"]


async def test_a_label_of_an_earlier_process_goes_and_that_of_another_program_stays():
    first = await started(msgspec.structs.replace(endpoints(), labels=(("app", "reviews"), ("old", "x"))))
    place = "workloadentries", "shop", endpoints().name
    first.api.get(*place)["metadata"]["labels"]["team"] = "a"
    second = await started(endpoints(), api=first.api)
    await second.settle(60)
    assert {"old", "team"} & second.api.get(*place)["metadata"]["labels"].keys() == {"team"}
    assert (len(second.api.writes), second.notices) == (2, [])


async def test_objects_of_peers_that_have_not_synced_stay():
    """peerd has restarted without saved state (D13)."""
    theirs = "spiffe://cluster.local/ns/shop/sa/north"
    first = await started(
        entry(sans=("spiffe://cluster.local/ns/shop/sa/reviews", theirs)),
        entry("ratings"), endpoints(), endpoints(NORTH),
    )  # fmt: skip
    second = Process(first.api)
    second.kept.update(puts(entry()))
    second.kept.start(frozenset({NORTH}))
    await second.settle()
    assert second.names() == [
        "autogen.north.shop.reviews.0123abcd", "autogen.shop.ratings", "autogen.shop.reviews"
    ]  # fmt: skip
    assert theirs in spec(second)["subjectAltNames"]
    second.kept.start(NOBODY)  # north has now synced, and exports nothing
    await second.settle()
    assert second.names() == ["autogen.shop.reviews"]
    assert theirs not in spec(second)["subjectAltNames"]


async def test_objects_that_restored_imports_do_not_explain_stay_until_their_peer_has_synced():
    """Another replica may have written these objects while this replica was down (D13)."""
    first = await started(entry(), entry("ratings"), entry("details"), endpoints(NORTH))
    second = Process(first.api)
    second.kept.update(puts(entry(), entry("details")))  # derived from the restored imports
    second.kept.start(NOBODY, frozenset({WEST}))
    await second.settle()
    assert second.names() == ["autogen.shop.details", "autogen.shop.ratings", "autogen.shop.reviews"]
    second.kept.update([(key_of(entry("details")), None)])
    await second.settle()
    assert second.names() == ["autogen.shop.ratings", "autogen.shop.reviews"]
    second.kept.start(NOBODY, NOBODY)
    await second.settle()
    assert second.names() == ["autogen.shop.reviews"]


async def test_a_peer_that_is_linked_later_keeps_no_objects():
    rig = await started(entry(), entry("ratings"), endpoints())
    rig.kept.start(frozenset({NORTH}))
    rig.kept.update([(key_of(entry("ratings")), None), *puts(entry(sans=()))])
    await rig.settle()
    assert rig.names() == ["autogen.shop.reviews", endpoints().name]
    assert "subjectAltNames" not in spec(rig)


async def test_hosts_and_ports_of_peers_that_have_not_synced_stay_too():
    more = entry(
        hosts=("reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"),
        ports=(GeneratedPort(80, "http", "HTTP", 8080), GeneratedPort(90, "more")),
    )
    first = await started(more)
    second = await started(entry(), unheard=frozenset({WEST}), api=first.api)
    assert spec(second)["hosts"] == list(more.hosts)
    assert [port["number"] for port in spec(second)["ports"]] == [80, 90]


async def test_a_name_closes_although_a_peer_has_not_synced():
    first = await started(entry())
    second = await started(entry(ports=()), unheard=frozenset({WEST}), api=first.api)
    assert "ports" not in spec(second)


@pytest.mark.provokes("GeneratedTooLarge")
async def test_an_object_that_is_too_large_is_not_sent():
    rig = await started(entry())
    before, writes = hits(GENERATED_BYTES), len(rig.api.writes)
    many = [f"spiffe://cluster.local/ns/shop/sa/{'x' * 60}{number}" for number in range(12_000)]
    rig.kept.update(puts(entry(sans=many)))
    await rig.settle()
    assert len(rig.api.writes) == writes
    assert hits(GENERATED_BYTES) == before + 1
    assert [each.object for each in rig.kept.diagnostics] == ["ServiceEntry/shop/autogen.shop.reviews"]
    rig.kept.update(puts(entry()))
    assert rig.kept.diagnostics == ()


def name(*clusters, own=False, others=None, host="reviews.shop.mesh.internal"):
    """Return an update which says that *clusters* serve the ServiceEntry's host."""
    federated = FederatedName("shop/reviews", host, own, tuple(clusters), others or len(clusters))
    return [(f"shop/{host}", federated)]


def clusters(rig):
    entry = rig.api.get("serviceentries", "shop", "autogen.shop.reviews")
    return entry["metadata"]["annotations"].get(ENTRY_CLUSTERS)


async def test_a_name_without_a_service_names_its_clusters():
    """If the name has a Service in this cluster, the Service's status lists the clusters instead (D33)."""
    rig = await started(entry())
    assert clusters(rig) is None
    rig.kept.update_names(name("north", "west"))
    await rig.settle()
    assert clusters(rig) == "north, west"
    rig.kept.update_names(name("north", "west", others=33))
    await rig.settle()
    assert clusters(rig) == "north, west, 31 more"
    rig.kept.update_names(name("north", own=True))
    await rig.settle()
    assert clusters(rig) is None
    rig.kept.update_names(name("north"))
    await rig.settle()
    assert clusters(rig) == "north"
    rig.kept.update_names([("shop/reviews.shop.mesh.internal", None)])
    await rig.settle(20)  # the first five writes of an object are immediate, later ones are not
    assert clusters(rig) is None


async def test_clusters_are_written_with_the_entry_and_only_when_they_change():
    rig = Process(FakeObjects())
    rig.kept.start(NOBODY)
    rig.kept.update_names(name("north"))
    rig.kept.update(puts(entry()))
    await rig.settle()
    assert clusters(rig) == "north"
    assert len(rig.api.writes) == 1
    rig.kept.update_names(name("north"))
    rig.kept.update_names(name("west", host="other.shop.mesh.internal"))
    await rig.settle()
    assert len(rig.api.writes) == 1
    rig.kept.update_names(name("north", "west"))
    rig.kept.update(puts(entry(hosts=("reviews.shop.mesh.internal", "reviews.shop.svc.cluster.local"))))
    await rig.settle()
    assert clusters(rig) == "north, west"
    assert len(rig.api.writes) == 2


async def test_clusters_that_have_not_synced_stay_named():
    first = await started(entry())
    first.kept.update_names(name("north", "west"))
    await first.settle()
    second = Process(first.api)
    second.kept.update_names(name("north"))
    second.kept.update(puts(entry()))
    second.kept.start(frozenset({"istio-system/west"}))
    await second.settle()
    assert clusters(second) == "north, west"
    second.kept.update_names(name("north", own=True))
    second.kept.start(NOBODY)
    await second.settle()
    assert clusters(second) is None
