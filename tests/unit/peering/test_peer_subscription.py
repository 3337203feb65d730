"""The dialling side of one resource type: full sync, resume, updates, removals, refusals."""

import pytest

from peerd.limits import PEER_REASON_CHARACTERS, PEER_REFUSED_BYTES, PEER_VERSION_MAP_BYTES, hits
from peerd.model.resource import FEDERATED_SERVICE, digest
from peerd.peering.core.messages import SYNC_NAME, PeerProtocolError, Sync, SyncState, encode_sync
from peerd.peering.core.subscription import PeerSubscription, Phase, reasons
from peerd.xds.core.messages import DeltaResponse, parse_delta_request
from peerd.xds.core.protobuf import ReceivedResource, decode_frame, read_map_entry


class Importing(PeerSubscription):
    """A subscription that also applies the received changes, as an importer would."""

    def __init__(self, held, lineage):
        super().__init__(FEDERATED_SERVICE, held, lineage)
        self.first = parse_delta_request(self.open())
        self.imported = dict(held)

    def settle(self, delivery, refused):
        settled = super().settle(delivery, refused)
        self.imported |= {put.name: put.version for put in delivery.puts if put.name not in refused}
        for name in (*delivery.removed, *settled.swept):
            self.imported.pop(name, None)
        return settled


def marker(state, held):
    frame = decode_frame(encode_sync(Sync(state, digest(held.items()))))
    return ReceivedResource(SYNC_NAME, frame.version, frame.type_url, frame.payload)


def response(puts=None, removed=(), sync=None, nonce="n"):
    resources = [ReceivedResource(name, version, "", b"") for name, version in (puts or {}).items()]
    if sync is not None:
        resources.append(sync)
    return DeltaResponse(FEDERATED_SERVICE, nonce, tuple(resources), removed)


def step(subscription, answer, refused=None):
    settled = subscription.settle(subscription.read(answer), refused or {})
    return settled, [parse_delta_request(request) for request in settled.requests]


def versions(request):
    return dict(map(read_map_entry, request.versions))


def test_the_first_sync_requests_everything():
    subscription = Importing({}, "")
    first = subscription.first
    assert (first.type_url, first.subscribe, first.versions) == (FEDERATED_SERVICE, ("*",), ())
    settled, (ack,) = step(subscription, response({"a/1": "v1"}, nonce="x"))
    assert (ack.nonce, ack.error, ack.subscribe) == ("x", None, ())
    assert not settled.synced
    settled, _ = step(
        subscription, response({"a/2": "v2"}, sync=marker(SyncState.COMPLETE, {"a/1": "v1", "a/2": "v2"}))
    )
    assert settled.synced
    assert settled.swept == ()
    assert subscription.imported == {"a/1": "v1", "a/2": "v2"}
    assert subscription.phase is Phase.SYNCED


def test_an_equal_digest_transfers_nothing():
    held = {"a/1": "v1", "a/2": "v2"}
    subscription = Importing(held, "L")
    first = subscription.first
    assert versions(first) == {"@digest": f"L/{digest(held.items())}"}
    settled, _ = step(subscription, response(sync=marker(SyncState.COMPLETE, held)))
    assert settled.synced
    assert settled.swept == ()
    assert subscription.imported == held


def test_another_digest_sends_the_version_map_once():
    held = {"a/1": "v1", "a/2": "v2", "a/3": "v3"}
    subscription = Importing(held, "L")
    _, (ack, ask) = step(subscription, response(sync=marker(SyncState.VERSIONS_WANTED, {})))
    assert ack.nonce == "n"
    assert ask.subscribe == ("*",)
    assert versions(ask) == held
    after = {"a/1": "v1", "a/2": "new", "a/4": "v4"}
    settled, _ = step(
        subscription,
        response({"a/2": "new", "a/4": "v4"}, removed=("a/3",), sync=marker(SyncState.COMPLETE, after)),
    )
    assert settled.synced
    assert subscription.imported == after


def test_a_wrong_difference_leads_to_a_full_sync():
    subscription = Importing({"a/1": "v1", "a/2": "v2"}, "L")
    step(subscription, response(sync=marker(SyncState.VERSIONS_WANTED, {})))
    settled, (_, again) = step(subscription, response(sync=marker(SyncState.COMPLETE, {"a/1": "v1"})))
    assert not settled.synced
    assert again.versions == ()
    assert subscription.imported == {"a/1": "v1", "a/2": "v2"}, "imports stay until the sync is complete"
    settled, _ = step(subscription, response({"a/1": "v1"}, sync=marker(SyncState.COMPLETE, {"a/1": "v1"})))
    assert settled.swept == ("a/2",)
    assert subscription.imported == {"a/1": "v1"}


def test_a_wrong_full_sync_is_a_protocol_error():
    subscription = Importing({}, "")
    with pytest.raises(PeerProtocolError, match="not match the peer's digest"):
        step(subscription, response({"a/1": "v1"}, sync=marker(SyncState.COMPLETE, {"a/2": "v"})))


def test_a_request_for_versions_without_an_offer_is_a_protocol_error():
    subscription = Importing({}, "")
    with pytest.raises(PeerProtocolError, match="no digest was offered"):
        step(subscription, response(sync=marker(SyncState.VERSIONS_WANTED, {})))


def test_refused_resources_are_named_and_the_last_good_version_stays():
    subscription = Importing({}, "")
    step(subscription, response({"a/1": "v1"}, sync=marker(SyncState.COMPLETE, {"a/1": "v1"})))
    _, (nack,) = step(subscription, response({"a/1": "v2", "a/2": "w"}), {"a/1": "no good"})
    assert nack.error == "a/1: no good"
    assert subscription.imported == {"a/1": "v1", "a/2": "w"}


def test_refused_resources_count_in_the_digest_of_the_sync_that_brought_them():
    subscription = Importing({}, "")
    everything = {"a/1": "v1", "a/2": "v2"}
    settled, _ = step(
        subscription, response(everything, sync=marker(SyncState.COMPLETE, everything)), {"a/2": "no"}
    )
    assert settled.synced
    assert subscription.imported == {"a/1": "v1"}, "a/2 is left out, so the next stream sends it again"


def test_a_full_sync_keeps_the_last_good_version_of_refused_names():
    subscription = Importing({"a/1": "good"}, "")
    assert subscription.phase is Phase.FULL
    settled, _ = step(
        subscription,
        response({"a/1": "bad"}, sync=marker(SyncState.COMPLETE, {"a/1": "bad"})),
        {"a/1": "no"},
    )
    assert settled.swept == ()
    assert subscription.imported == {"a/1": "good"}


def test_updates_after_the_sync_sweep_nothing():
    subscription = Importing({}, "")
    step(subscription, response({"a/1": "v1"}, sync=marker(SyncState.COMPLETE, {"a/1": "v1"})))
    settled, _ = step(subscription, response({"a/2": "v2"}, removed=("a/1",)))
    assert (settled.swept, settled.synced) == ((), False)
    assert subscription.imported == {"a/2": "v2"}


def test_unknown_reserved_names_are_ignored():
    subscription = Importing({}, "")
    settled, (ack,) = step(
        subscription, response({"@hint": "1", "a/1": "v1"}, sync=marker(SyncState.COMPLETE, {"a/1": "v1"}))
    )
    assert settled.synced
    assert ack.error is None
    delivery = subscription.read(response({"@hint": "2"}))
    assert delivery.puts == ()
    assert subscription.imported == {"a/1": "v1"}


@pytest.mark.parametrize(
    ("resources", "words"),
    [
        ((ReceivedResource("", "v", "", b""),), "without a name"),
        ((ReceivedResource("a", "v", "", b""), ReceivedResource("a", "w", "", b"")), "twice"),
        ((ReceivedResource(SYNC_NAME, "v", "", b"\xff"),), "cannot be read"),
        ((ReceivedResource(SYNC_NAME, "v", "", b""),), "cannot be read"),
    ],
)
def test_malformed_responses_are_protocol_errors(resources, words):
    subscription = Importing({}, "")
    with pytest.raises(PeerProtocolError, match=words):
        subscription.read(DeltaResponse(FEDERATED_SERVICE, "n", resources))


def test_a_version_map_that_fits_no_message_is_not_sent():
    held = {f"{'n' * 300}/{number}": "v" * 16 for number in range(PEER_VERSION_MAP_BYTES.value // 320 + 1)}
    subscription = Importing(held, "L")
    _, (_, ask) = step(subscription, response(sync=marker(SyncState.VERSIONS_WANTED, {})))
    assert ask.versions == ()
    assert subscription.phase is Phase.FULL


def test_long_lists_of_reasons_are_shortened():
    before = hits(PEER_REASON_CHARACTERS)
    text = reasons((f"a/{number}", "because") for number in range(10_000))
    assert hits(PEER_REASON_CHARACTERS) == before + 1
    assert text.startswith("a/0: because; a/1: because")
    assert len(text) < 5_000


def test_more_refused_resources_than_are_remembered_end_the_stream():
    before = hits(PEER_REFUSED_BYTES)
    subscription = Importing({}, "")
    size = PEER_REFUSED_BYTES.value // 4
    for number in range(3):
        name = f"{number}{'x' * size}"
        step(subscription, response({name: "v"}), {name: "no"})
        step(subscription, response({name: "w"}), {name: "no"})
    with pytest.raises(PeerProtocolError, match="4 resources of one sync were refused"):
        step(subscription, response({"y" * size: "v"}), {"y" * size: "no"})
    assert hits(PEER_REFUSED_BYTES) == before + 1


def test_resources_refused_after_the_sync_are_not_kept():
    subscription = Importing({}, "")
    step(subscription, response({"a/1": "v"}, sync=marker(SyncState.COMPLETE, {"a/1": "v"})), {"a/1": "no"})
    name = "x" * (PEER_REFUSED_BYTES.value // 2)
    for number in range(3):
        step(subscription, response({f"{number}{name}": "v"}), {f"{number}{name}": "no"})
    assert subscription._refused == {}
