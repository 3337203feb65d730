"""Chooses which peers to ask for the clusters that they know (decision D48)."""

from random import Random

from peerd.limits import MEMBER_TELLERS, hit
from peerd.model.kube.meta import ObjectKey

_FIRST = 16
_LATER = 4


class Tellers:
    """The peers that we ask for their known clusters: the first to connect, and a few others at random.

    If only the first ones were asked, all members could ask the same ones. Then no member would learn of a
    second mesh that joins through another member.
    """

    def __init__(self, random: Random) -> None:
        self.asked: set[ObjectKey] = set()
        self._connected: set[ObjectKey] = set()
        self._random = random

    def connected(self, peer: ObjectKey) -> bool:
        """Return whether to ask *peer*, which may be new or already known."""
        if peer not in self._connected:
            self._connected.add(peer)
            # With this probability, about the same number of members ask each cluster in a mesh of any size.
            chosen = self._random.random() * len(self._connected) < _LATER
            if len(self.asked) >= MEMBER_TELLERS.value:
                hit(MEMBER_TELLERS)
            elif chosen or len(self.asked) < _FIRST:
                self.asked.add(peer)
        return peer in self.asked

    def gone(self, peer: ObjectKey) -> None:
        """Note the end of a connection."""
        self._connected.discard(peer)
        self.asked.discard(peer)
