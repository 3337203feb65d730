"""Rules for serving a type. Services define them, so that the delta server works for any type."""

from collections.abc import Callable, Sequence
from enum import Enum
from typing import Protocol

from peerd.model.record import Record
from peerd.model.resource import Resource
from peerd.xds.core.messages import Node


class Offer(Enum):
    """The kind of resume that a client's first request offers."""

    NONE = "none"  # versions, or nothing: the ordinary resume
    EQUAL = "equal"  # a digest equal to ours: no resources need to be sent
    WANTED = "wanted"  # another digest: the client must send its versions


class Resume(Protocol):
    """Resume by digest (decision D18), for services that support it."""

    def judge(self, type_url: str, versions: Sequence[bytes]) -> Offer:
        """Return the kind of offer in *versions*, the entries of `initial_resource_versions`."""

    def notice(self, type_url: str, offer: Offer) -> bytes:
        """Return the resource frame that ends a first answer; for WANTED it is the only one."""


class Withheld(Protocol):
    """Decides which changes clients do not receive for now. Each method takes a type URL and a name."""

    def active(self) -> bool:
        """Return whether anything is withheld now. Most of the time nothing is."""

    def __call__(self, type_url: str, name: str, /) -> bool:
        """Return whether a change or removal is withheld from a resuming client that has the resource."""

    def definition(self, type_url: str, name: str, /) -> object:
        """Return how this cluster itself defines the resource, or None. A new definition is sent at once."""

    def lingers(self, type_url: str, name: str, /) -> bool:
        """Return whether all clients should keep, for now, a resource that was just removed."""


View = Callable[[Resource], Resource]
"""Returns one client's variant of a resource, under the same name. Equal views return equal results."""


class _Nothing:
    """`Withheld` for types of which nothing is withheld."""

    def active(self) -> bool:
        return False

    def __call__(self, _type_url: str, _name: str, /) -> bool:
        return False

    def definition(self, _type_url: str, _name: str, /) -> object:
        return None

    def lingers(self, _type_url: str, _name: str, /) -> bool:
        return False


NOTHING_WITHHELD: Withheld = _Nothing()


class TypeRules(Record, frozen=True, gc=True):
    """How one type is served.

    Garbage collection is on, unlike for other records, because the functions may refer back to the rules.
    """

    waits_for_ack: bool = True
    """Send the next wildcard response after the ACK of the last one. Changes are merged until then."""
    puts_after: str = ""
    """A type whose resources of the same revision are sent first (decision D8)."""
    removals_after: str = ""
    """Another type. Removals are sent separately, after the ACK of its changes that caused them (D8)."""
    patience: float = 1.0
    """Seconds to wait for the type in `puts_after` or `removals_after` if the client has not requested it."""
    own_groups: Callable[[Node], tuple[str, ...]] | None = None
    """Groups that a client with an on-demand subscription follows without naming them (decision D12)."""
    own_only: bool = False
    """Whether a client gets only these groups, whatever it requests (decision D37)."""
    member_groups: Callable[[str], tuple[str, ...]] | None = None
    """Groups that a client follows together with a name."""
    withheld: Withheld = NOTHING_WITHHELD
    """Changes that clients do not receive for now (decision D13)."""
    resume: Resume | None = None
    """How clients resume by digest. Only peers resume in this way."""
    view: Callable[[Node], View | None] | None = None
    """How requested resources look to a client; None for unchanged. `DeltaServer.review` notices changes."""
