"""North replaces west by the commands of the guide, while east calls 100 Services."""

import re
import time
from contextlib import ExitStack

import pytest

from tests.real.joined import host_names
from tests.real.joined.many import until_all_answer
from tests.real.joined.streams import Stream, contexts, listed, streaming
from tests.real.joined.team import REMOTE, SERVERS
from tests.real.operators import NEW_IMAGE
from tests.real.with_istiod import shop
from tests.support.rigs.documented import commands

GUIDE = "docs/platform/replace-a-cluster.md"
SHARED, FAR = ([f"{kind}{number}" for number in range(50)] for kind in ("shared", "far"))
"""East has one Pod of the first, and none of the others. West and north have two of each."""
OVERLAP_SECONDS, WATCH_SECONDS = 10, 20


@pytest.fixture
def without_north(team):
    """West has no peerd afterwards, so the next scenario joins all clusters again."""
    with ExitStack() as stack:
        team.run("peerd leave --contexts north --peers east,west --yes --no-restart")
        for cluster in team.clusters:
            of_far = {REMOTE: "yes"} if cluster is team.east else SERVERS
            selectors = dict.fromkeys(SHARED, SERVERS) | dict.fromkeys(FAR, of_far)
            stack.enter_context(
                cluster.applied(*(shop.service(name, shop.EVERYWHERE, to) for name, to in selectors.items()))
            )
        until_all_answer(team.east, map(shop.ordinary, FAR))
        yield team


@pytest.mark.timeout(2400)
def test_a_team_follows_the_guide(without_north):
    team = without_north
    east, west, north = team.clusters
    install, drain, link = commands(GUIDE, "Join the new cluster drained")
    quarter, whole = commands(GUIDE, "Take over in steps")
    install = re.sub(r"--image \S+", f"--image {NEW_IMAGE} --values small.yaml", install)
    plans = {
        "shared": Stream(east, list(map(shop.ordinary, SHARED)), contexts(east, west), rate=15),
        "far": Stream(east, list(map(shop.ordinary, FAR)), contexts(west), rate=15),
    }

    def follow(*texts):
        """Run the commands, and return the calls after they have taken effect."""
        for text in texts:
            team.run(f"{text.strip()} <<< y")
        time.sleep(OVERLAP_SECONDS + WATCH_SECONDS)
        calls = streams.calls(time.monotonic() - WATCH_SECONDS)
        print(f"\n{texts[-1].strip()}:{listed(calls)}")
        return calls

    def share(cluster, calls):
        return [round(100 * calls[title].share(cluster)) for title in plans]

    with streaming(plans, seconds=2400) as streams:
        began = time.monotonic()
        with host_names.given(team.clusters):
            follow(install, drain, link)
        assert not any(calls.answered_by(north) for calls in streams.calls(began).values())
        assert share(north, follow(quarter)) == [0, pytest.approx(12.5, abs=7)]
        assert share(north, follow(*commands(GUIDE, "Give the calls back"))) == [0, 0]
        assert share(north, follow(whole)) == pytest.approx([40, 50], abs=10)
        assert share(west, follow(*commands(GUIDE, "Drain the old cluster"))) == [0, 0]
        assert share(north, follow(*commands(GUIDE, "Remove the old cluster")))[1] == 100
    print(listed(seen := streams.calls(began)))
    assert not [lost for title, calls in seen.items() if (lost := streams.unexplained(title, calls.failed()))]
