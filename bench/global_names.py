"""Mode addon: what global names add to the memory of a real istiod with many peers.

All Services have Pods here and in each fake peer, and ask for a global name. One in twenty has a route to
that name, and so gets the same entries as with a waypoint. Calls prefer this cluster, because ordinary names
then cost least.

Set ISTIOD to the path of `pilot-discovery`. The benchmark needs root, for a network namespace of its own.
`python -m bench.global_names PEERS SERVICES` takes other sizes than 30 and 200.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

from bench._addon_clusters import like_fake_peers, site
from bench._needs import prepare_for_istiod
from bench._peerd import make_cas
from bench.addon import MIRRORS, NAMES, Trial, fake_peers, ratio
from bench.figures import Figures
from tests.support.apiserver import crds
from tests.support.builders.attached import route_to
from tests.support.rigs.bare_istiod import create

BAR = 1.5
_ONE_IN = 20
_ROUTES = "gateway.networking.k8s.io", "HTTPRoute"


async def measure(figures: Figures, root: Path, peers: int, services: int) -> None:
    kinds = like_fake_peers(services, "PreferClose")
    called = [service["metadata"] for service in kinds[1][::_ONE_IN]]
    routes = [
        route_to("{name}.{namespace}.mesh.internal".format(**meta), meta["namespace"]) for meta in called
    ]
    with fake_peers(root, peers, services):
        async with site(root, "bench", "ours", kinds) as ours:
            crds.install(ours.server.admin, crds.wanted(ours.server.binaries.crds, {_ROUTES}))
            create(ours.server, *routes)
            ours.link(peers)
            trial = Trial(ours, peers, services, None)
            await trial.mirrors(MIRRORS, "off", starts=1)
            await trial.mirrors(NAMES, "asked", starts=1, entries=1 + len(routes) * peers / services)
    trial.report(figures, f"{peers}-peers-{services}-services")
    for row, bar in (("istiod-start-cpu", None), ("istiod-live-heap", BAR), ("istiod-memory", BAR)):
        ratio(
            figures, f"{row}-over-ordinary-names", trial.median(NAMES, row), trial.median(MIRRORS, row), bar
        )


def main(peers: int = 30, services: int = 200) -> int:
    prepare_for_istiod("bench.global_names", (peers, services))
    figures = Figures("global-names")
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        make_cas(Path(folder), ("bench",))
        asyncio.run(measure(figures, Path(folder), peers, services))
    return figures.finish()


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
