"""Decides whether this replica's data about a peer is new enough to replace what an istiod has."""

import math
import re
from typing import NamedTuple

from peerd.model.record import Record


class ListVersion(NamedTuple):
    """The `resourceVersion` of a list: how new its data is, and a digest of its objects.

    istiod sends it with its next request, which may reach another replica.
    """

    known_at: float  # when the replica that served it was last connected to the peer, in Unix seconds
    digest: int | None

    def __str__(self) -> str:
        """Return the version as the string of digits that clients get."""
        return f"1{round(self.known_at * 1000):014}{self.digest:019}"

    @classmethod
    def parse(cls, text: str) -> ListVersion | None:
        """Parse a request's `resourceVersion`. Return None if the client has no data yet."""
        if match := re.fullmatch(r"1([0-9]{14})([0-9]{19})", text):
            return cls(int(match[1]) / 1000, int(match[2]))
        # After a watch that broke between two bookmarks, it is the version of an object. That has no age.
        return None if text in {"", "0"} else cls(math.inf, None)


class PeerSyncState(Record, frozen=True):
    """How complete and how current this replica's data about one peer is."""

    known_at: float = 0.0  # when its data was last current, in Unix seconds
    is_connected: bool = True  # its changes arrive now
    is_synced: bool = True  # since this process started
    has_imports: bool = True  # from the peer or from a snapshot
    is_avoided: bool = False  # it is drained or fails its probes, so it must get no calls
    is_connected_elsewhere: bool = False  # not here, but at another replica
    partly_known_at: float = 0.0  # imports reach the mirror before the first sync counts as complete
    is_withheld: bool = False  # the API refuses its Pods, so that no istiod finishes syncing it

    @property
    def is_servable(self) -> bool:
        """Whether istiod may rely on the mirror: we have the peer's Services, or it must get no calls."""
        return self.has_imports or self.is_avoided

    def is_behind(self, client_version: ListVersion | None, digest: int) -> bool:
        """Return whether a client has newer data than this replica, and so should not get ours yet.

        *digest* is that of our collection. The answer is False if waiting or another replica cannot help.
        """
        if self.is_avoided or client_version is None or client_version.digest == digest:
            return False
        may_improve = not self.is_synced or self.is_connected_elsewhere
        return may_improve and client_version.known_at > round(self.known_at, 3)
