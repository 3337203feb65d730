"""A real istiod on a bare API server, and what it sends to proxies. No proxy runs, and no root is needed.

    @needs_istiod
    def test_x(api_server, tmp_path):
        create(api_server, *system("east-net"), namespace("shop"), *with_slice(reviews, pod))
        with ServedMirrors(east.mirrored) as mirrors, Istiod(api_server, tmp_path) as istiod:
            create(api_server, mirrors.secret())            # or remote_secret("west", other_api_server)
            eventually(lambda: istiod.ingress(host, 80).weights == {...})

All calls block. In a coroutine whose loop serves istiod, make them with `asyncio.to_thread`.
"""

from tests.support.rigs.bare_istiod.istiod import Istiod, needs_istiod
from tests.support.rigs.bare_istiod.mirrors import ServedMirrors
from tests.support.rigs.bare_istiod.objects import create, remote_secret, system, waypoint, with_slice

__all__ = [
    "Istiod",
    "ServedMirrors",
    "create",
    "needs_istiod",
    "remote_secret",
    "system",
    "waypoint",
    "with_slice",
]
