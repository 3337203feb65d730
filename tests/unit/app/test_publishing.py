"""Exactly one of several replicas writes status and Events, even when the API server fails."""

import asyncio

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import Freshness, PeerState
from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.publishing import (
    GATEWAY,
    Replica,
    running,
)
from tests.support.rigs.virtual import virtual
from tests.support.waiting import until

FEDERATED = "peering.peerd.io/Federated"


@virtual
async def test_one_of_three_replicas_writes_the_status():
    async with running(3, seconds=5) as rig:
        assert rig.connected == "True, Connected"
        assert rig.conditions("Service", "shop", "web")[FEDERATED] == "True, Exported"
        assert rig.reasons() == {"PeerConnected": 1, "PeerSynced": 1, "Federated": 1}
        before = rig.writes()
        assert rig.writer
        await asyncio.sleep(600)
        assert rig.writes() == before


@virtual
async def test_a_killed_writer_is_replaced_and_changes_are_written():
    """Another replica takes over within 20 s. Objects that are already correct are not written again."""
    async with running() as rig:
        killed = rig.writer
        (other,) = [each for each in rig.replicas if each is not killed]
        await killed.kill()
        before = rig.writes()
        other.change_peer(PeerState.CONNECTING, error="connection reset")
        await asyncio.sleep(20)
        assert rig.connected == "False, Unreachable"
        assert rig.reasons()["PeerUnreachable"] == 1
        assert rig.writes() - before == 2  # the status and the Event


@virtual
async def test_a_stopped_writer_releases_the_lease():
    async with running() as rig:
        first = rig.writer
        await first.kill()
        await first.publishing.close()
        rig.replicas.remove(first)
        await asyncio.sleep(4)
        assert rig.writer is not first


@virtual
async def test_a_revision_has_ended_ten_minutes_after_its_last_replica():
    async with running(1) as rig:
        publishing = rig.writer.publishing
        assert await publishing.has_ended("green")
        assert not await publishing.has_ended("default")
        rig.server.stop()
        assert not await publishing.has_ended("green"), "without the API server, the end is unknown"
        rig.server.start()
        await rig.writer.kill()
        await asyncio.sleep(500)
        assert not await publishing.has_ended("default")
        await asyncio.sleep(200)
        assert await publishing.has_ended("default")


@virtual
async def test_changes_are_written_after_an_outage_of_the_api_server():
    async with running() as rig:
        before = rig.reasons()
        rig.server.stop()
        for number in range(30):
            rig.change_peer(PeerState.CONNECTING, error=f"attempt {number}")
            await asyncio.sleep(10)
        rig.server.start()
        mark = len(rig.server.requests)
        await asyncio.sleep(90)
        assert rig.connected == "False, Unreachable"
        patched = [path for method, path, _ in rig.server.requests[mark:] if method == "PATCH"]
        assert 1 <= len(patched) <= 4
        assert rig.reasons() - before == {"PeerUnreachable": 1}
        assert rig.writer


@virtual
async def test_a_problem_of_an_object_without_our_status_is_an_event():
    policy = kube_object("AuthorizationPolicy", "odd", "shop", spec={})
    problem = Diagnostic("AuthorizationPolicy/shop/odd", "spec.rules", "is odd", "mend it", Level.WARNING)
    async with running() as rig:
        rig.server.put(policy)
        await asyncio.sleep(5)
        for change in [((), (problem,)), ((problem,), ())] * 3:
            for each in rig.replicas:
                each.publishing.problem("derive/a", *change)
            await asyncio.sleep(5)
        (event,) = [event for event in rig.events if event["reason"] == "NotAsMeant"]
        assert (event["count"], event["message"]) == (1, "spec.rules: is odd; mend it [warning Unlisted]")
        assert event["involvedObject"]["kind"] == "AuthorizationPolicy"


@virtual
async def test_a_stale_peer_that_keeps_its_calls_is_reported_only_on_its_link():
    async with running() as rig:
        await asyncio.sleep(5)
        before = str(rig.server.objects("Service"))
        rig.change_peer(PeerState.STALE, Freshness.STALE)
        await asyncio.sleep(30)
        assert rig.connected == "False, Stale"
        assert str(rig.server.objects("Service")) == before


@virtual
async def test_after_a_slow_start_no_peer_is_called_stale_before_it_was_dialled():
    """The API server is down for a minute. Restored imports are stale, but the peer is not at fault."""
    async with running(1) as rig:
        await rig.replicas[0].kill()
        rig.server.stop()
        again = Replica(rig.server, 7)
        again.change_peer(PeerState.STALE, Freshness.STALE)
        rig.replicas[:] = [again]
        again.start()
        await asyncio.sleep(60)
        rig.server.start()
        before = rig.writes()
        await until(lambda: again.publishing._settled, seconds=600, pause=0.1)
        await asyncio.sleep(4)
        again.change_peer(PeerState.LIVE)
        await asyncio.sleep(60)
        assert again.writes
        assert rig.writes() == before


@virtual
async def test_a_recreated_gateway_gets_its_conditions_again():
    async with running(1) as rig:
        rig.server.delete("Gateway", "istio-system", "west")
        await asyncio.sleep(5)
        rig.server.put(GATEWAY)
        await asyncio.sleep(15)
        assert rig.connected == "True, Connected"
