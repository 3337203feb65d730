"""The calls during changes that a team makes long after `join`."""

import time

from tests.real.joined.streams import Stream, contexts
from tests.real.joined.team import LOCAL, REMOTE
from tests.real.with_istiod import shop


def ten_and_ten(team):
    return {
        f"east, {name}": Stream(team.east, [shop.ordinary(name)], contexts(answering), rate=10)
        for name, answering in ((LOCAL, team.east), (REMOTE, team.west))
    }


def expect_new_service(team):
    """Calls also go on over a broken link. A Service that west exports now needs a working one."""
    name = f"new-{time.time():.0f}"
    service = shop.service(name, shop.EVERYWHERE, {REMOTE: "yes"})
    with team.east.applied(service), team.west.applied(service):
        shop.expect(team.east, [(shop.ordinary(name), "/", {})], [200], "one")
