"""peerd says when istiod does not read a mirror, or needs a restart."""

import asyncio
from random import Random

import pytest

from peerd.addon.mirror_server.api import MirrorApi
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.addon.mirror_server.service import Mirrors
from peerd.derive.commit import Commit
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.watched_server import WatchedServer
from peerd.model.config import ServeConfig
from peerd.model.generated import Istiod, IstiodFlags
from peerd.model.mirror import Mirror
from tests.simulation.loop import SimClock
from tests.support.builders.kube_objects import SYSTEM, pod
from tests.support.fakes.fake_apiserver import kinds
from tests.support.rigs.clusters import gone, put
from tests.support.rigs.virtual import virtual
from tests.support.waiting import background


def replica(api, address=":1", **options):
    return Mirrors(
        ServeConfig(source="kube", state_dir="unused", mirror_addr=address),
        WatchedServer(api.transport(), SYSTEM, Random(1)),
        replica="a",
        permit=AlwaysAllowed(),
        clock=SimClock(asyncio.get_running_loop()),
        of_link=lambda _key: PeerSyncState(),
        **options,
    )


@pytest.mark.provokes("IstiodNeedsRestart")
@pytest.mark.parametrize(
    ("version", "is_harmed"), [((1, 30, 3), False), ((1, 31, 0), True), ((1, 31, 2), False), ((), True)]
)
@virtual
async def test_an_istiod_that_the_removal_of_an_id_harms_is_named_until_it_is_gone(
    monkeypatch, version, is_harmed
):
    mirrors = replica(kinds.cluster())
    mirrors.follow_istiods(IstiodFlags(True, istiods=(Istiod("default", version, has_flags=True),)))
    monkeypatch.setattr(MirrorApi, "readers", lambda _: {e: [1] for e in mirrors.secret.entries.values()})
    mirrors.readers.apply([put("Pod", pod("old", "istiod", "10.0.0.1", namespace=SYSTEM))])
    mirrors.committed(Commit(1, mirrors=(("links/west", Mirror("west")),)))
    async with background(mirrors.secret.run(), mirrors.run()):
        await asyncio.sleep(10.2)
        assert not list(mirrors.problems())
        await mirrors.secret.write({"peerd.io/replace-credentials": "1"}, {})
        await asyncio.sleep(40)
    assert [problem.object for problem in mirrors.problems()] == [f"Pod/{SYSTEM}/old"] * is_harmed
    mirrors.readers.apply([gone("Pod", SYSTEM, "old")])
    assert not list(mirrors.problems())


@pytest.mark.provokes("MirrorNotRead")
@pytest.mark.parametrize(
    ("address", "forbidden", "cause"),
    [("", "", "--mirror-addr"), (":1", "patch", "403"), (":1", "", "no istiod runs")],
)
@virtual
async def test_a_mirror_that_stays_unread_is_a_problem_of_its_link(address, forbidden, cause):
    api = kinds.cluster()
    api.forbidden.add((forbidden, "secrets"))
    mirrors = replica(api, address)
    mirrors.committed(Commit(1, mirrors=(("links/west", Mirror("west")), ("links/new", Mirror("")))))
    async with background(mirrors.secret.run(), mirrors.run()):
        await asyncio.sleep(80)
        assert not list(mirrors.problems())
        stored = api.objects("Secret")
        await asyncio.sleep(20)
        (problem,) = mirrors.problems()
    assert (problem.code, problem.object) == ("MirrorNotRead", "Gateway/links/west")
    assert cause in problem.message
    assert api.objects("Secret") == stored, "nothing is written at rest"


@virtual
async def test_only_a_lasting_gap_changes_whether_a_mirror_counts_as_taken(monkeypatch):
    api, told = kinds.cluster(), []

    async def run_new_peerd(istiods, readers, seconds):
        mirrors = replica(api, emit=lambda changes: told.extend(change.taken for change in changes))
        monkeypatch.setattr(
            MirrorApi, "readers", lambda _: {e: [readers] for e in mirrors.secret.entries.values()}
        )
        mirrors.readers.apply(
            put("Pod", pod(f"i{n}", "istiod", "10.0.0.1", namespace=SYSTEM)) for n in range(istiods)
        )
        mirrors.committed(Commit(1, mirrors=(("links/west", Mirror("west")),)))
        told.clear()
        async with background(mirrors.secret.run()):
            await mirrors.secret.tried.wait()
            async with background(mirrors.run()):
                await asyncio.sleep(seconds)
        return [taken.get("west") for taken in told]

    assert await run_new_peerd(istiods=1, readers=0, seconds=5) == [None]
    assert await run_new_peerd(istiods=1, readers=1, seconds=3) == [None, True]
    assert await run_new_peerd(istiods=2, readers=0, seconds=80) == [True], "a rollout"
    assert await run_new_peerd(istiods=0, readers=0, seconds=100) == [True], "proxies keep what they have"
    assert await run_new_peerd(istiods=2, readers=1, seconds=100) == [True, False]
    assert await run_new_peerd(istiods=2, readers=2, seconds=10) == [False, True]
    assert await run_new_peerd(istiods=2, readers=0, seconds=100) == [True, None]
