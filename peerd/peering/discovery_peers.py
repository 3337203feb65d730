"""Chooses which peers to ask for the clusters that they know (decision D48)."""

from random import Random

from peerd.limits import MEMBER_TELLERS, hit
from peerd.model.kube.meta import ObjectKey

_FIRST = 16
_LATER = 4


class DiscoveryPeers:
    """Chooses the peers whose lists of known clusters we ask for.

    We ask the first 16 peers that connect, and a few later peers chosen at random. Without the random choice,
    all members could ask the same 16 peers. If a second mesh then joined through a member outside those 16,
    the other members would never learn of that mesh.
    """

    def __init__(self, random: Random) -> None:
        self.asked: set[ObjectKey] = set()
        self._connected: set[ObjectKey] = set()
        self._random = random

    def connected(self, peer: ObjectKey) -> bool:
        """Record that *peer* is connected, and return whether to ask it. This may be called repeatedly."""
        if peer not in self._connected:
            self._connected.add(peer)
            # With this probability, each cluster is asked by about the same number of members, however large
            # the mesh is.
            chosen = self._random.random() * len(self._connected) < _LATER
            if len(self.asked) >= MEMBER_TELLERS.value:
                hit(MEMBER_TELLERS)
            elif chosen or len(self.asked) < _FIRST:
                self.asked.add(peer)
        return peer in self.asked

    def gone(self, peer: ObjectKey) -> None:
        self._connected.discard(peer)
        self.asked.discard(peer)
