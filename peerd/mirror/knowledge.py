"""Decides whether this replica knows enough of a peer to replace what an istiod has."""

import math
import re
from typing import NamedTuple

from peerd.model.record import Record


class Version(NamedTuple):
    """The `resourceVersion` of a list. istiod shows it again at its next request, to any replica."""

    known_at: float  # when the replica that served it last heard the peer, in Unix seconds
    digest: int | None

    def __str__(self) -> str:
        return f"1{round(self.known_at * 1000):014}{self.digest:019}"

    @classmethod
    def parse(cls, text: str) -> "Version | None":
        """Return None if the caller has nothing yet."""
        if match := re.fullmatch(r"1([0-9]{14})([0-9]{19})", text):
            return cls(int(match[1]) / 1000, int(match[2]))
        # After a watch that broke between two bookmarks, it is the version of an object. That has no age.
        return None if text in {"", "0"} else cls(math.inf, None)


class Knowledge(Record, frozen=True):
    """What this replica knows of one peer."""

    known_at: float = 0.0
    is_heard: bool = True  # its changes arrive now
    is_synced: bool = True  # since this process started
    has_imports: bool = True  # from the peer or from a snapshot
    is_avoided: bool = False
    is_heard_elsewhere: bool = False  # not here, but at another replica
    partly_known_at: float = 0.0  # imports reach the mirror before the first sync counts as complete
    is_withheld: bool = False  # no istiod may finish reading it

    @property
    def is_enough(self) -> bool:
        """Whether the mirror can take the place of another source of the peer's endpoints."""
        return self.has_imports or self.is_avoided

    def is_behind(self, theirs: Version | None, digest: int) -> bool:
        """Whether a caller that has *theirs* should keep it, and not get our collection with *digest*."""
        if self.is_avoided or theirs is None or theirs.digest == digest:
            return False
        may_improve = not self.is_synced or self.is_heard_elsewhere
        return may_improve and theirs.known_at > round(self.known_at, 3)
