"""Rules for serving a type. Each gRPC service defines its rules, so the delta server works for any type."""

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
    WANTED = "wanted"  # a digest that differs from ours: the client must send its versions


class Resume(Protocol):
    """Resume by digest (decision D18), for services that support it."""

    def judge(self, type_url: str, versions: Sequence[bytes]) -> Offer:
        """Return the kind of offer in *versions*, the entries of `initial_resource_versions`."""

    def notice(self, type_url: str, offer: Offer) -> bytes:
        """Return the resource frame that ends a first answer. For WANTED, the answer has no other frame."""


class Withheld:
    """Decides which changes are withheld from clients for now. This base class withholds none."""

    def active(self) -> bool:
        """Return whether anything is withheld now. Most of the time nothing is."""
        return False

    def __call__(self, _type_url: str, _name: str, /) -> bool:
        """Return whether to withhold a change or removal from a resuming client that has the resource."""
        return False

    def definition(self, _type_url: str, _name: str, /) -> object:
        """Return how this cluster itself defines the resource, or None. A new definition is sent at once."""
        return None

    def lingers(self, _type_url: str, _name: str, /) -> bool:
        """Return whether all clients should keep, for now, a resource that was just removed."""
        return False


View = Callable[[Resource], Resource]
"""Returns one client's variant of a resource, under the same name. Equal views return equal results."""


NOTHING_WITHHELD = Withheld()


class TypeRules(Record, frozen=True, gc=True):
    """How one type is served.

    Unlike other records, this one is tracked by the garbage collector, because the functions in its fields
    may refer back to it.
    """

    waits_for_ack: bool = True
    """Whether a wildcard response waits for the ACK of the previous one. Changes are merged until then."""
    puts_after: str = ""
    """Another type. In each revision, its resources are sent before those of this type (decision D8)."""
    removals_after: str = ""
    """The type whose changes cause removals of this type (decision D8).

    The removals are sent separately, after the client has ACKed those changes.
    """
    own_groups: Callable[[Node], tuple[str, ...]] | None = None
    """Groups that a client with an on-demand subscription follows without naming them (decision D12)."""
    own_only: bool = False
    """Whether a client gets only the groups of `own_groups`, whatever it requests (decision D37)."""
    member_groups: Callable[[str], tuple[str, ...]] | None = None
    """Returns the groups that a client also follows when it follows the given name."""
    withheld: Withheld = NOTHING_WITHHELD
    """Decides which changes are withheld from clients for now (decision D13)."""
    resume: Resume | None = None
    """How clients resume by digest. Only peers resume in this way."""
    view: Callable[[Node], View | None] | None = None
    """Returns the `View` to apply to the resources that a client requests, or None to send them unchanged.

    `DeltaServer.review` notices when the view changes.
    """
