"""Whole clusters with an istiod, on real API servers: KubeCluster, and a stand-in for istiod."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from peerd.identity import ca_create
from tests.support.apiserver import ApiServer
from tests.support.fakes.istiod_stand_in import Istiod, generated, short
from tests.support.rigs.kube_cluster import SYSTEM, KubeCluster, namespace
from tests.support.waiting import until


class IstiodCluster(KubeCluster):
    istiod: Istiod

    async def until_written(self, *wanted: str):
        """Wait until exactly these objects are generated, and return them. `short` makes their keys."""
        return await until(
            lambda: generated(self.api),
            lambda trees: {*map(short, trees)} == {*wanted},
            seconds=90,
            pause=0.1,
        )

    def set_mode(self, mode: str) -> None:
        """Choose the mode for the next start."""
        self.flags = (f"--mode={mode}", *self.istiod.arguments())


@asynccontextmanager
async def linked(
    apis: tuple[ApiServer, ApiServer], root: Path
) -> AsyncIterator[tuple[IstiodCluster, KubeCluster]]:
    """Yield east, which has an istiod, and west, which exports `reviews`. No peerd runs yet."""
    issuer = ca_create.make_root("test", time.time())
    apis[0].admin.create(namespace(SYSTEM))
    east = IstiodCluster("east", apis[0], root / "east", issuer)
    east.istiod = Istiod(apis[0], root / "istiod", issuer, "east")
    west = KubeCluster("west", apis[1], root / "west", issuer)
    await east.istiod.start()
    try:
        await asyncio.gather(east.prepare(), west.prepare())
        east.istiod.accept(east.link(west))
        west.link(east)
        west.service("reviews", "10.1", 3, labels={"solo.io/service-scope": "global"})
        yield east, west
    finally:
        await east.close()
        await west.close()
        await east.istiod.stop()
