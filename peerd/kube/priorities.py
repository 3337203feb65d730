"""Decides which write comes first."""

from collections import OrderedDict
from collections.abc import Hashable
from enum import IntEnum

from peerd.model.record import Record


class Urgency(IntEnum):
    """How much harm a write does by waiting. Lower values are written first."""

    IMMEDIATE = 0  # calls reach a local Pod that has stopped. The first attempt passes all limits
    HARMFUL = 1  # calls reach a closed name or a dead endpoint
    USUAL = 2
    REPORT = 3  # no call depends on it


class WritePriority(Record, frozen=True):
    """Writes of equal urgency take turns by `peer`, and those of one peer by namespace.

    Objects of a namespace that have a topic in common depend on each other. Among them, writes come before
    deletions, in the `order` that `Writer.ensure` was given. An object lends its priority to those before it.

    A write that `removes` an endpoint passes its object's rate limit. The write that adds the endpoint again
    waits longer for that, so the object's rate stays the same.
    """

    urgency: Urgency = Urgency.USUAL
    peer: str = ""
    topics: tuple[Hashable, ...] = ("",)
    removes: bool = False


USUAL_PRIORITY = WritePriority()


class RoundRobinQueue[Item: Hashable]:
    """A queue in which peers take turns, and so do the namespaces of each peer. It holds each item once."""

    def __init__(self) -> None:
        self._peers: OrderedDict[str, OrderedDict[str, OrderedDict[Item, None]]] = OrderedDict()
        self._places: dict[Item, tuple[str, str]] = {}

    def __len__(self) -> int:
        return len(self._places)

    def add(self, item: Item, namespace: str, peer: str = "") -> None:
        if item not in self._places:
            self._places[item] = peer, namespace
            self._peers.setdefault(peer, OrderedDict()).setdefault(namespace, OrderedDict())[item] = None

    def remove(self, item: Item) -> None:
        peer, namespace = self._places.pop(item)
        namespaces = self._peers[peer]
        del namespaces[namespace][item]
        if not namespaces[namespace]:
            del namespaces[namespace]
        if not namespaces:
            del self._peers[peer]

    def advance(self) -> Item:
        """Return the item whose turn it is. It stays the first of its namespace until it is removed."""
        peer, namespaces = next(iter(self._peers.items()))
        namespace, items = next(iter(namespaces.items()))
        self._peers.move_to_end(peer)
        namespaces.move_to_end(namespace)
        return next(iter(items))
