"""Limits how many objects each peer makes us write (`PEER_OBJECTS`)."""

from collections import Counter
from collections.abc import Sequence
from itertools import islice

from peerd.limits import PEER_OBJECTS, hit


class Quota:
    """Charges each wanted object to one cluster. An object keeps its place for as long as it is wanted."""

    def __init__(self) -> None:
        self._charged: dict[str, str] = {}  # the cluster, by the object's key
        self._used: Counter[str] = Counter()
        self.waiting: dict[str, dict[str, None]] = {}  # the keys beyond the limit, by cluster

    def admit(self, key: str, clusters: Sequence[str], *, exists: bool) -> bool:
        """Return whether an object that *clusters* cause may be written. One that *exists* always may."""
        if self._charged.get(key) in clusters and not self.is_waiting(key):
            return True
        self.remove(key)
        if not clusters:
            return True
        cluster = self._charged[key] = min(clusters, key=self._used.__getitem__)
        if exists or self._used[cluster] < PEER_OBJECTS.value:
            self._used[cluster] += 1
            return True
        hit(PEER_OBJECTS)
        self.waiting.setdefault(cluster, {})[key] = None
        return False

    def remove(self, key: str) -> None:
        cluster = self._charged.pop(key, None)
        if cluster is None:
            return
        if key in self.waiting.get(cluster, ()):
            del self.waiting[cluster][key]
            if not self.waiting[cluster]:
                del self.waiting[cluster]
        else:
            self._used[cluster] -= 1
            if not self._used[cluster]:
                del self._used[cluster]

    def is_waiting(self, key: str) -> bool:
        return key in self.waiting.get(self.cluster_of(key), ())

    def cluster_of(self, key: str) -> str:
        return self._charged.get(key, "")

    def with_room(self) -> list[str]:
        """Return the waiting objects that `admit` would accept now."""
        return [
            key
            for cluster, keys in self.waiting.items()
            for key in islice(keys, max(0, PEER_OBJECTS.value - self._used[cluster]))
        ]
