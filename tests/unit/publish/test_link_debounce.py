"""A link's conditions do not show states that only pass."""

from types import SimpleNamespace

from peerd.model.federation import PeerState
from peerd.model.kube.meta import ObjectKey
from peerd.publish.link_debounce import LinkDebounce
from peerd.status.conditions import CONNECTED, Condition
from peerd.status.gateway_conditions import CONNECTION


def test_a_refused_link_counts_as_connected_only_when_it_is_in_sync():
    peer = SimpleNamespace(state=None, error="")
    link = SimpleNamespace(key=ObjectKey("istio-system", "west"), status=SimpleNamespace(conditions=()))
    debounce = LinkDebounce(lambda _key: peer)

    def reason_in(state):
        peer.state = state
        shown, _ = debounce.shown(link, Condition(CONNECTED, *CONNECTION[state], ""), 100.0)
        return shown.reason

    assert reason_in(PeerState.SYNCING) == "Connected"
    for state in (PeerState.REFUSED, PeerState.SYNCING) * 2:
        assert reason_in(state) == "Refused"
    assert reason_in(PeerState.LIVE) == "Connected"
