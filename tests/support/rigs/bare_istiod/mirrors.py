"""Serves derived mirrors through peerd's API, without a whole peerd."""

import asyncio
import threading
import time
from base64 import b64encode
from collections.abc import Mapping
from typing import Self

from peerd.addon.mirror_server.api import MirrorApi
from peerd.addon.mirror_server.kubeconfigs import (
    OWN_MIRRORS,
    SecretEntry,
    kubeconfig,
    mirror_name,
    new_credentials,
)
from peerd.addon.mirror_server.store import MirrorStore
from peerd.model.mirror import Mirrored, MirrorKey
from peerd.model.mirror_secret import mirror_secret
from peerd.operate.trees import Tree
from tests.support.builders.kube_objects import SYSTEM, kube_object


class ServedMirrors:
    """It has a thread of its own, so the test may block."""

    def __init__(self, mirrored: Mapping[MirrorKey, Mirrored]) -> None:
        self._mirrored = dict(mirrored)
        self._own: dict[str, str] = {}
        self._store = MirrorStore()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        self._run(self._start())
        return self

    def __exit__(self, *_: object) -> None:
        self._run(self._api.close(1))
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def show(self, mirrored: Mapping[MirrorKey, Mirrored]) -> None:
        """Replace all objects. istiod gets the differences."""
        self._run(self._store.apply({**dict.fromkeys(self._mirrored), **mirrored}.items()))
        self._mirrored = dict(mirrored)

    def secret(self, ids: Mapping[str, str] | None = None) -> Tree:
        """Return the Secret for istiod. *ids* maps its keys to clusters; by default, all have their names."""
        if ids is None:
            # Like peerd, keep our own mirrors when they are empty. Some istiods miss changes after a removal.
            ids = self._own | {mirror_name(key[0]): key[0] for key in self._mirrored}
            self._own = {name: cluster for name, cluster in ids.items() if name in OWN_MIRRORS}
        entries = (SecretEntry(key, mirror_name(cluster), self._credentials) for key, cluster in ids.items())
        data = {entry.id: b64encode(kubeconfig(entry)).decode() for entry in entries}
        return kube_object(
            "Secret", mirror_secret(""), SYSTEM, labels={"istio/multiCluster": "true"}, data=data
        )

    async def _start(self) -> None:
        await self._store.apply(self._mirrored.items())
        self._api = MirrorApi("127.0.0.1:0", self._store)
        self._credentials = new_credentials(f"https://{await self._api.start()}", "", time.time())
        self._api.accept([self._credentials])

    def _run(self, work) -> None:
        asyncio.run_coroutine_threadsafe(work, self._loop).result()
