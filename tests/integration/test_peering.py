"""Peering between two clusters, over real sockets and mutual TLS."""

import asyncio
from types import SimpleNamespace

import pytest
from structlog.testing import capture_logs

from peerd.limits import PEER_ROUND_MS, PEER_SYNCS, hits
from peerd.model.changes import ImportChange
from peerd.model.federation import FederationScope, Freshness, PeerState, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import DELTA_METHOD, FEDERATED_SERVICE
from peerd.peering.core.heartbeat import HeartbeatRules
from peerd.peering.core.importer import IMPORT_BATCH
from peerd.peering.core.messages import HEARTBEAT_METHOD, Hello, decode_heartbeat, encode_heartbeat
from peerd.peering.persistence import ImportJournal
from peerd.transport.base import StatusCode, StreamClosed
from peerd.xds.core.messages import delta_request
from tests.support.builders.mesh_certs import Authority
from tests.support.fakes.stepping import SteppedTime
from tests.support.rigs.peering import inbound, renamed, service
from tests.support.waiting import until


@pytest.fixture
async def pair(new_peer):
    east, west = new_peer("east"), new_peer("west")
    await east.start()
    await west.start(service("reviews", 3), service("ratings"))
    return east, west


async def linked(pair, **fields):
    east, west = pair
    key = await east.sync_with(west, **fields)
    return east, west, key


async def test_a_dialled_peers_services_arrive_under_its_gateway(pair):
    east, west, key = await linked(pair)
    assert east.imports == {key: {s.resource_name: s for s in (service("reviews", 3), service("ratings"))}}
    assert east.row(key).counts.info == west.info
    assert east.row(key).counts.freshness is Freshness.FRESH


async def test_a_change_waits_until_the_previous_round_is_published(new_peer):
    publishing, published = asyncio.Event(), asyncio.Event()

    async def derived():
        publishing.set()
        await published.wait()

    east, west, north = new_peer("east", derived=derived), new_peer("west"), new_peer("north")
    await east.start()
    for peer in (west, north):
        await peer.start(service("reviews"))
        _, _, key = await linked((east, peer))
    west.service.commit([("shop/reviews", service("reviews", 9))])
    await asyncio.wait_for(publishing.wait(), 30)
    north.service.commit([("shop/reviews", service("reviews", 9))])
    await asyncio.sleep(10 * PEER_ROUND_MS.value / 1000)
    assert east.imports[key] == {"shop/reviews": service("reviews")}
    published.set()
    await east.until(lambda: east.imports[key] == {"shop/reviews": service("reviews", 9)})


async def change(east, west, key, healthy):
    changed = service("reviews", healthy)
    west.service.commit([("shop/reviews", changed)])
    await east.until(lambda: east.imports[key]["shop/reviews"] == changed)


async def test_each_single_change_needs_only_the_batch_of_its_round(new_peer, monkeypatch):
    monkeypatch.setattr("peerd.peering.rounds.PEER_ROUND_MS", SimpleNamespace(value=0))
    batches = []

    async def derived():
        batches.append(east.imports[key]["shop/reviews"].capacity[0].healthy)

    east, west = new_peer("east", derived=derived), new_peer("west")
    await east.start()
    await west.start(service("reviews"))
    key = east.link(west)
    counts = range(2, 2 + 2 * IMPORT_BATCH)
    await east.until_state(key, PeerState.LIVE)
    for healthy in (*counts, 99):
        await change(east, west, key, healthy)
    assert [healthy for healthy in batches if healthy in counts] == list(counts)


async def test_a_peer_info_update_for_the_same_cluster_keeps_the_peer_live(pair):
    east, west, key = await linked(pair)
    west.service.commit_info(renamed(west.info, version="newer"))
    await east.until(lambda: east.row(key).counts.info.version == "newer")
    assert east.row(key).status.state is PeerState.LIVE


async def test_after_missed_changes_only_the_difference_is_sent(root, new_peer):
    east = new_peer("east")
    authority = Authority("west", root)
    one, two = (new_peer("west", authority) for _ in range(2))
    await east.start()
    await one.start(*(service(f"s{number}") for number in range(200)))
    await two.start(*(service(f"s{number}", 2 if number == 7 else 1) for number in range(1, 200)))
    key = await east.sync_with(one)
    east.changes.clear()
    east.dialer.configure([(key, east.gateway(two, key=key))])
    await east.until(lambda: east.row(key).traffic.epoch == two.epoch and east.row(key).connected)
    await east.until_state(key, PeerState.LIVE)
    moved = [change for change in east.changes if isinstance(change, ImportChange)]
    assert {(change.name, change.service) for change in moved} == {
        ("shop/s0", None),
        ("shop/s7", service("s7", 2)),
    }
    assert east.row(key).traffic.received_bytes < 2_000


async def test_a_peer_whose_sources_are_not_complete_is_never_in_sync(new_peer):
    east, west = new_peer("east"), new_peer("west")
    await east.start()
    await west.start(service("reviews"), synced=False)
    key = east.link(west)
    # West answers heartbeats, so the link is up, but west has sent no resources yet.
    await until(lambda: any(peer.last_heartbeat for peer in inbound(west.service)))
    assert east.row(key).status.state is PeerState.SYNCING
    assert east.row(key).counts.freshness is Freshness.STALE
    assert key not in east.imports
    west.service.sources_synced()
    await east.until_state(key, PeerState.LIVE)


async def test_invalid_resources_are_refused_one_by_one(pair):
    east, west, key = await linked(pair)
    west.service.commit(
        [
            ("istio-system/istiod", service("istiod", namespace="istio-system")),
            ("shop/thief", service("thief", identities=("spiffe://cluster.other/ns/a/sa/b",))),
            ("shop/alias", service("alias", aliases=("bank.shop.svc.cluster.local",))),
            ("shop/good", service("good")),
        ]
    )
    await east.until(lambda: "shop/good" in east.imports[key])
    refused = dict(east.row(key).counts.refused)
    assert set(refused) == {"istio-system/istiod", "shop/thief", "shop/alias"}
    assert "system namespace" in refused["istio-system/istiod"]
    assert "trust domain" in refused["shop/thief"]
    assert set(east.imports[key]) == {"shop/reviews", "shop/ratings", "shop/good"}
    # The server learns which resource was refused, and the link stays up.
    (rejections,) = await until(
        lambda: [each.rejected for each in inbound(west.service)[0].machine.statuses() if each.rejected]
    )
    assert {name for name, _ in rejections} == set(refused)
    assert east.row(key).status.state is PeerState.LIVE


async def test_services_of_a_segment_are_shown_to_that_segment_only(new_peer):
    east, west = new_peer("east"), new_peer("west")
    west.info = renamed(west.info, segment="blue", segment_domain="blue.internal")
    here = service("shared", global_host="shared.shop.blue.internal")
    secret = service("secret", global_host="secret.shop.blue.internal", scope=FederationScope.SEGMENT)
    await east.start()
    await west.start(here, secret)
    key = await east.sync_with(west, domains=frozenset({"blue.internal"}))
    assert east.imports[key] == {"shop/shared": here}


async def test_a_change_of_our_own_segment_is_told_to_peers_by_new_streams(pair):
    east, west, key = await linked(pair)
    secret = service("secret", scope=FederationScope.SEGMENT)
    west.service.commit([(secret.resource_name, secret)])
    await east.until(lambda: "shop/secret" in east.imports[key], "both are in the default segment")
    east.dialer.update_hello("", east.info.network)
    assert east.row(key).status.state is PeerState.LIVE, "nothing changed"
    east.dialer.update_hello("blue", east.info.network)
    await east.until(lambda: "shop/secret" not in east.imports[key], "the other segment's view")
    await east.until_state(key, PeerState.LIVE)
    assert "shop/reviews" in east.imports[key]
    east.dialer.update_hello("", east.info.network)
    await east.until(lambda: "shop/secret" in east.imports[key], "back again")


async def test_a_peer_cannot_see_another_segment_by_claiming_it(pair):
    """A Hello is not verified, so peerd does not trust the segment in it.

    peerd uses the segment that the peer reported when peerd dialled it (D25).
    """
    east, west, key = await linked(pair)
    secret = service("secret", scope=FederationScope.SEGMENT)
    west.service.commit([(secret.resource_name, secret)])
    await east.until(lambda: "shop/secret" in east.imports[key], "nothing is known of east yet")
    gateway = ObjectKey("istio-system", "peer-east")
    west.locations.put(gateway, renamed(east.info, segment="red"))
    await east.until(lambda: "shop/secret" not in east.imports[key], "the running stream ended too")
    west.locations.put(ObjectKey("istio-system", "peer-north"), renamed(east.info, cluster="north"))
    await east.until_state(key, PeerState.LIVE)
    assert "shop/secret" not in east.imports[key]
    west.locations.put(gateway, None)
    await east.until(lambda: "shop/secret" in east.imports[key], "what was known is known no more")


async def test_heartbeats_of_another_issuer_keep_no_session_alive(new_peer):
    """Anybody can copy a peer's cluster name and instance name, but not its certificate (D14)."""
    east = new_peer("east")
    mallory = new_peer("mallory")
    west = new_peer("west")
    await west.start(service("reviews"))
    metadata = Hello("east", "peerd-east").metadata()
    ours, theirs = east.connect(*_target(west)), mallory.connect(*_target(west))
    data = await ours.open(DELTA_METHOD, metadata)
    await data.send(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
    assert await asyncio.wait_for(data.receive(), 30)
    beats = await theirs.open(HEARTBEAT_METHOD, metadata)
    await beats.send(encode_heartbeat(1))
    with pytest.raises(StreamClosed, match="certificate of another issuer") as refused:
        await asyncio.wait_for(beats.receive(), 30)
    assert refused.value.code is StatusCode.ALREADY_EXISTS
    assert inbound(west.service)[0].last_heartbeat == 0
    await ours.close()
    await theirs.close()


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"network": "elsewhere"}, "topology.istio.io/network says 'elsewhere'"),
        ({"cluster": "north"}, "topology.istio.io/cluster says 'north'"),
        ({"trust_domain": "other.domain"}, "expected spiffe://other.domain/ns/istio-system/sa/peerd"),
        ({"service_account": "istiod"}, "expected spiffe://cluster.local/ns/istio-system/sa/istiod"),
        ({"issuer": "ab" * 32}, "peering.peerd.io/issuer-sha256"),
    ],
)
async def test_a_peer_that_is_not_who_its_gateway_says_is_refused_with_the_reason(pair, fields, words):
    east, west = pair
    key = east.link(west, **fields)
    await east.until_state(key, PeerState.REFUSED)
    assert words in east.row(key).status.last_error
    assert not east.imports.get(key)


async def test_a_certificate_of_another_root_is_refused_with_the_reason(root, new_peer):
    east = new_peer("east", Authority("east", Authority("another root")))
    west = new_peer("west")
    await east.start()
    await west.start()
    key = east.link(west)
    await east.until_state(key, PeerState.REFUSED)
    assert "which this cluster does not trust" in east.row(key).status.last_error


async def test_our_certificate_refused_by_the_peer_is_named_as_the_likely_cause(root, new_peer):
    east = new_peer("east", Authority("east", Authority("another root")))
    east.tls.material = east.authority.leaf(roots=root.pem)
    west = new_peer("west")
    await east.start()
    await west.start()
    key = east.link(west)
    await east.until(lambda: "refused our certificate" in east.row(key).status.last_error)


async def test_a_refusal_names_the_presented_identity(new_peer):
    """The side that refuses also logs which identities it would accept."""
    east = new_peer("east")
    east.tls.material = east.authority.leaf("spiffe://cluster.local/ns/shop/sa/reviews")
    west = new_peer("west")
    await east.start()
    await west.start()
    key = east.link(west)
    refusal = "cluster west refuses cluster east: spiffe://cluster.local/ns/shop/sa/reviews is not a control"
    accepted = "accepted here: spiffe://cluster.local/ns/istio-system/sa/peerd"
    with capture_logs() as logs:
        await east.until_state(key, PeerState.REFUSED)
    error = east.row(key).status.last_error
    assert refusal in error
    assert "sa/peerd" not in error
    reasons = [line["reason"] for line in logs if line["event"] == "peer_refused" and "remote" in line]
    assert reasons
    assert all(refusal in reason and accepted in reason for reason in reasons)


async def test_a_gateway_that_leads_back_to_us_is_self_and_dialled_no_more(pair):
    east, _ = pair
    key = east.link(east.address)
    await east.until_state(key, PeerState.SELF)
    assert not east.imports.get(key)


async def test_two_clusters_of_one_name_are_refused_not_merged(root, new_peer):
    east = new_peer("east")
    twin = new_peer("east", Authority("twin", root), lineage="another")
    await east.start()
    await twin.start(service("reviews"))
    key = east.link(twin.address)
    await east.until_state(key, PeerState.REFUSED)
    assert "cluster ids must be unique" in east.row(key).status.last_error


async def test_a_graceful_shutdown_is_no_error(pair):
    east, west, key = await linked(pair)
    west.service.drain()
    await east.until(lambda: not east.row(key).connected)
    assert east.row(key).status.last_error == ""
    assert set(east.imports[key]) == {"shop/reviews", "shop/ratings"}


async def test_unlinking_withdraws_everything_and_disconnects(pair):
    east, west, key = await linked(pair)
    east.dialer.configure([(key, None)])
    assert east.imports[key] == {}
    assert east.views[key] is None
    await until(lambda: not inbound(west.service))


async def test_the_second_of_two_addresses_is_tried(pair):
    east, west = pair
    calls: list[str] = []

    def connect(host, port):
        calls.append(host)
        return east.connect(host, port if host == "127.0.0.1" else 1)

    east.dialer.parts.connect = connect
    await east.sync_with(west, addresses=("127.0.0.2", "127.0.0.1"))
    assert calls == ["127.0.0.2", "127.0.0.1"]


async def test_a_name_is_resolved_anew_for_each_dial(new_peer):
    """The peer has moved: its old address is dead, and its DNS name now resolves to the new address."""
    east, west = new_peer("east"), new_peer("west")
    answers = [["127.0.0.9"], ["127.0.0.1"]]

    async def resolve(name):
        assert name == "west.example"
        return answers.pop(0) if len(answers) > 1 else answers[0]

    east.dialer.parts.resolve = resolve
    await east.start()
    await west.start(service("reviews"))
    key = await east.sync_with(west, addresses=("west.example",))
    assert east.row(key).traffic.address.startswith("127.0.0.1:")


async def test_the_newest_stream_of_an_instance_wins_and_other_instances_stay_connected(pair):
    east, west = pair
    key = await east.sync_with(west)
    channel = east.connect(*_target(west))
    stream = await channel.open(DELTA_METHOD, Hello("east", "another").metadata())
    await stream.send(b"")  # the server admits the stream, then refuses this request, which has no type
    with pytest.raises(StreamClosed):
        await stream.receive()
    assert east.row(key).status.state is PeerState.LIVE
    twin = await channel.open(DELTA_METHOD, Hello("east", "peerd-east").metadata())
    await east.until(lambda: "displaced" in east.row(key).status.last_error)
    await twin.cancel()
    await channel.close()


async def test_an_instance_is_not_displaced_by_a_certificate_of_another_issuer(pair, root, new_peer):
    east, west, key = await linked(pair)
    thief = new_peer("east", Authority("thief", root))
    channel = thief.connect(*_target(west))
    stream = await channel.open(DELTA_METHOD, Hello("east", "peerd-east").metadata())
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    assert closed.value.code is StatusCode.ALREADY_EXISTS
    assert east.row(key).status.state is PeerState.LIVE
    await channel.close()


async def test_incompatible_versions_are_refused_with_the_versions_of_both_sides(pair):
    east, west = pair
    channel = east.connect(*_target(west))
    stream = await channel.open(DELTA_METHOD, Hello("east", "x", versions=("7", "8")).metadata())
    with pytest.raises(StreamClosed) as closed:
        await stream.receive()
    assert closed.value.code is StatusCode.FAILED_PRECONDITION
    assert "cluster east supports version 7, 8, but this cluster supports version 1" in closed.value.message
    await channel.close()


async def test_heartbeats_alone_keep_a_peer_live(new_peer):
    """The client does not read its data stream for a long time. The link ends only when heartbeats stop."""
    rules, clock = HeartbeatRules(4.0, 12.0), SteppedTime()
    west = new_peer("west", rules=rules, clock=clock)
    east = new_peer("east")
    fat = tuple(f"spiffe://cluster.local/ns/shop/sa/{'x' * 50}{n}" for n in range(100))
    await west.start(*(service(f"s{number}", identities=fat) for number in range(400)))
    channel = east.connect(*_target(west))
    metadata = Hello("east", "lazy").metadata()
    stream = await channel.open(DELTA_METHOD, metadata)
    await stream.send(delta_request(FEDERATED_SERVICE, subscribe=("*",)))
    beats = await channel.open(HEARTBEAT_METHOD, metadata)
    for sequence in range(1, 16):
        await beats.send(encode_heartbeat(sequence))
        assert decode_heartbeat(await beats.receive() or b"") == sequence
        await clock.advance(rules.interval)
    assert clock.monotonic() == 5 * rules.stale_after
    assert [peer.hello.instance for peer in inbound(west.service)] == ["lazy"]
    received = 0
    while received < inbound(west.service)[0].sent_bytes:
        received += len(await stream.receive() or b"")
    assert received > 1 << 20, "the data must exceed one flow-control window"
    await clock.advance(rules.stale_after + 1)
    west.service.commit([("shop/s0", None)])  # any change wakes the session
    with pytest.raises(StreamClosed, match="no heartbeat for"):
        await asyncio.wait_for(_to_the_end(stream), 30)
    await channel.close()


async def test_imports_survive_a_restart_and_are_there_before_any_peer_answers(root, new_peer, tmp_path):
    """The restored imports are input to the first derivation (D13, D22).

    When the link resumes, the peer does not send these imports again.
    """
    authority = Authority("east", root)
    west = new_peer("west")
    await west.start(service("reviews", 3))
    journal = ImportJournal(tmp_path / "imports")
    east = new_peer("east", authority, storage=journal)
    await east.start()
    key = await east.sync_with(west)
    await east.until(lambda: east.row(key).counts.freshness is Freshness.FRESH)
    await east.stop()
    journal.close()

    journal = ImportJournal(tmp_path / "imports")
    again = new_peer("east", authority, storage=journal)
    again.importer.restore(journal.load())
    restored = again.importer.restored_changes(again.clock.time())
    assert ImportChange(key, "shop/reviews", service("reviews", 3)) in restored
    await again.start()
    assert again.link(west) == key
    assert again.imports[key] == {"shop/reviews": service("reviews", 3)}, "restored before west answers"
    assert again.importer.unsynced() == (key,)
    again.importer.withdraw_unlinked()
    await again.until_state(key, PeerState.LIVE)
    assert again.importer.unsynced() == ()
    assert again.row(key).traffic.received_bytes <= 1024
    await again.stop()
    await west.stop()
    journal.close()


async def _to_the_end(stream):
    while await stream.receive() is not None:
        continue


def _target(cluster):
    remote: RemotePeer = cluster.gateway(cluster)
    return remote.addresses[0], remote.port


async def test_few_imports_of_a_large_peer_wait_for_derivation_at_a_time(new_peer):
    """Each batch has only a few of the peer's changes, even in the first sync, so other work can run."""
    handed_on: list[int] = []

    async def derived():
        handed_on.append(len(east.changes) - sum(handed_on))
        await asyncio.sleep(0)

    east = new_peer("east", derived=derived)
    west = new_peer("west")
    names = [f"s{number}" for number in range(1000)]
    await west.start(*(service(name) for name in names))
    await east.start()
    key = await east.sync_with(west)
    assert len(east.imports[key]) == 1000
    west.service.commit([(f"shop/{name}", None) for name in names])
    await east.until(lambda: not east.imports[key])
    assert len(handed_on) >= 2 * (1000 // IMPORT_BATCH)
    assert max(handed_on) <= IMPORT_BATCH + 4, "the 4 extra changes describe the peer itself"


async def test_large_messages_wait_for_each_other_but_small_ones_do_not(new_peer, monkeypatch):
    monkeypatch.setattr("peerd.peering.syncs.PEER_SYNCS", PEER_SYNCS._replace(value=1))
    derived, before = asyncio.Event(), hits(PEER_SYNCS)
    east, keys = new_peer("east", derived=derived.wait), []
    await east.start()
    for name, size in (("first", 100), ("second", 100), ("small", 1)):
        peer = new_peer(name)
        await peer.start(*(service(f"s{number}") for number in range(size)))
        keys.append(east.link(peer))
    await until(lambda: hits(PEER_SYNCS) != before)
    await east.until_state(keys[2], PeerState.LIVE)
    derived.set()
    await east.until(lambda: [len(east.imports.get(key, ())) for key in keys] == [100, 100, 1])
    large = [each.peer for each in east.changes if isinstance(each, ImportChange) and each.peer != keys[2]]
    assert len(set(large[:100])) == 1
