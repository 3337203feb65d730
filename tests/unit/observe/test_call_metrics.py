"""The metrics of failing names and drained peers."""

from msgspec.structs import replace

from peerd.limits import METRIC_NAMES
from peerd.model.call_status import CallState, CallStatus
from peerd.model.steps import run_to_end
from peerd.observe.metrics import render_metrics
from tests.support.builders.page_facts import peer, snapshot


def metrics(**facts):
    return run_to_end(render_metrics(snapshot(**facts))).decode()


def test_many_idle_names_are_limited_and_do_not_hide_an_outage():
    idle = {
        f"batch/job{number}": CallStatus(CallState.NO_ENDPOINTS, "", "", since=1) for number in range(500)
    }
    text = metrics(troubles=idle | {"shop/db": CallStatus(CallState.NOT_READY, "", "", since=2)})
    assert 'peerd_name_trouble_since{host="db",service_namespace="shop",state="not-ready"} 2.0' in text
    assert text.count('service_namespace="batch"') == METRIC_NAMES.value
    assert 'peerd_troubled_names{state="no-endpoints"} 500.0' in text


def test_a_drain_shows_with_its_weight():
    west = peer("west")
    text = metrics(peers=(replace(west, remote=replace(west.remote, draining=75)),))
    assert f'peerd_peer_draining{{gateway="{west.key}"}} 75.0' in text
