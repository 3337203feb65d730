"""Whole clusters with an istiod, on real API servers: KubeCluster, and a stand-in for istiod."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TypeVar

from peerd.identity import ca_create
from tests.support.apiserver import ApiServer
from tests.support.fakes.istiod_stand_in import Istiod
from tests.support.rigs.kube_cluster import SYSTEM, KubeCluster, namespace


class BesideCluster(KubeCluster):
    istiod: Istiod

    def istiod_flags(self) -> tuple[str, ...]:
        token = self.root / "istio-token"
        token.write_text(self.api.token(SYSTEM, "peerd", audiences=["istio-ca"]))
        return (
            f"--istiod-addr={self.istiod.address}",
            f"--istiod-token-file={token}",
            f"--istiod-root-file={self.istiod.root_file}",
        )


_Made = TypeVar("_Made", bound=BesideCluster)


@asynccontextmanager
async def linked(
    kind: type[_Made], apis: tuple[ApiServer, ApiServer], root: Path
) -> AsyncIterator[tuple[_Made, KubeCluster]]:
    """Yield east, which has an istiod, and west, which exports `reviews`. No peerd runs yet."""
    issuer = ca_create.make_root("test", time.time())
    apis[0].admin.create(namespace(SYSTEM))
    east = kind("east", apis[0], root / "east", issuer)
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
