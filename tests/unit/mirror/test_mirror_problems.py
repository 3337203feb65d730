"""A link says why istiod does not read its mirror."""

import asyncio
from random import Random

import pytest

from peerd.derive.commit import Commit
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.watched_server import WatchedServer
from peerd.mirror.knowledge import Knowledge
from peerd.mirror.service import Mirrors
from peerd.model.config import ServeConfig
from peerd.model.mirror import Mirror
from tests.simulation.loop import SimClock
from tests.support.builders.kube_objects import SYSTEM
from tests.support.fakes.fake_apiserver import kinds
from tests.support.rigs.virtual import virtual
from tests.support.waiting import background


@pytest.mark.provokes("MirrorNotRead")
@pytest.mark.parametrize(
    ("address", "forbidden", "cause"),
    [("", "", "--mirror-addr"), (":1", "patch", "403"), (":1", "", "no istiod runs")],
)
@virtual
async def test_a_mirror_that_stays_unread_is_a_problem_of_its_link(address, forbidden, cause):
    api = kinds.cluster()
    api.forbidden.add((forbidden, "secrets"))
    mirrors = Mirrors(
        ServeConfig(source="kube", state_dir="unused", mirror_addr=address),
        WatchedServer(api.transport(), SYSTEM, Random(1)),
        replica="a",
        permit=AlwaysAllowed(),
        clock=SimClock(asyncio.get_running_loop()),
        of_link=lambda _key: Knowledge(),
    )
    await mirrors.committed(Commit(1, mirrors=(("links/west", Mirror("west")), ("links/new", Mirror("")))))
    async with background(mirrors.secret.run(), mirrors.run()):
        await asyncio.sleep(80)
        assert not list(mirrors.problems())
        stored = api.objects("Secret")
        await asyncio.sleep(20)
        (problem,) = mirrors.problems()
    assert (problem.code, problem.object) == ("MirrorNotRead", "Gateway/links/west")
    assert cause in problem.message
    assert mirrors.untaken_links() == {"links/west", "links/new"}
    assert api.objects("Secret") == stored, "nothing is written at rest"
