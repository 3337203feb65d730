"""Starts and resumes subscriptions. A resume compares the client's versions with the published ones."""

from collections.abc import Generator, Iterator, Sequence

from peerd.xds.core import wildcard
from peerd.xds.core.messages import MalformedMessageError
from peerd.xds.core.names import Names
from peerd.xds.core.protobuf import read_map_entry
from peerd.xds.core.rules import Offer
from peerd.xds.core.subscription import Event, Start, State, Subscription
from peerd.xds.core.wildcard import withhold

_OFFERS = {Offer.NONE: Event.VERSIONS, Offer.EQUAL: Event.EQUAL, Offer.WANTED: Event.WANTED}


class Resuming:
    """Starts the subscriptions of one stream. Long lists of versions are compared later, by `compare`."""

    __slots__ = ("_names", "_waiting")

    def __init__(self, names: Names) -> None:
        self._names = names
        self._waiting: dict[str, tuple[Subscription, Sequence[bytes]]] = {}

    @property
    def waiting(self) -> bool:
        """Whether `compare` has work."""
        return bool(self._waiting)

    def begin(self, subscription: Subscription, versions: Sequence[bytes]) -> None:
        """Start a subscription of a client that has *versions* (map entries).

        If the list of versions is short, it is compared at once.

        Raises:
            MalformedMessageError: *versions* has invalid map entries.
            LimitExceededError: too many names in an on-demand subscription.
        """
        subscription.puts = subscription.removals = subscription.late = ()
        subscription.queue = ()
        self._waiting.pop(subscription.type_url, None)
        resume = subscription.rules.resume
        offer = resume.judge(subscription.type_url, versions) if resume else Offer.NONE
        resumed = offer is not Offer.NONE or bool(versions)
        subscription.start = Start(offer, resumed, subscription.source.revision)
        subscription.move(_OFFERS[offer] if resumed else Event.PLAIN)
        if subscription.state is State.COMPARING:
            self._waiting[subscription.type_url] = subscription, versions
            if len(versions) <= wildcard.SLICE and subscription.source.indexed:
                for _ in self.compare():
                    pass

    def compare(self) -> Generator[None]:
        """Compare all waiting lists of versions, in slices.

        The caller must run the iterator to its end. Raises the same errors as `begin`.
        """
        while self._waiting:
            _, (subscription, versions) = self._waiting.popitem()
            try:
                if subscription.wildcard:
                    yield from wildcard.compare(subscription, versions)
                else:
                    yield from self._compare_named(subscription, versions)
            except ValueError as error:
                raise MalformedMessageError(f"{subscription.type_url}: {error}") from None
            if subscription.state is State.COMPARING:
                subscription.move(Event.COMPARED)

    def _compare_named(self, subscription: Subscription, versions: Sequence[bytes]) -> Iterator[None]:
        """Compare an on-demand subscription. The client follows every name that it has.

        *versions* also contains names without a version. The client requested them on its previous stream
        but got no answer.
        """
        removals: list[str] = []
        unversioned: list[str] = []
        for index, entry in enumerate(versions):
            if index % wildcard.SLICE == 0:
                yield
            name, version = read_map_entry(entry)
            if not version:
                unversioned.append(name)
            elif not self._holds(subscription, name, version):
                removals.append(name)
        # A ztunnel up to 1.30 sends no versions at all. In that case, assume that the client has every name
        # in its list that is not an alias.
        says_versions = len(unversioned) < len(versions)
        may_ask = not subscription.rules.own_only
        for index, name in enumerate(unversioned):
            if index % wildcard.SLICE == 0:
                yield
            if may_ask and (says_versions or subscription.source.resolve(name) not in ((), (name,))):
                self._names.ask(subscription, name)
            elif not self._holds(subscription, name, ""):
                removals.append(name)
        subscription.removals = tuple(removals)
        subscription.start.compared = subscription.source.revision

    def _holds(self, subscription: Subscription, name: str, version: str) -> bool:
        """Follow *name*; the client has this *version* of it. Return False if the client must remove it."""
        present = subscription.get(name)
        equal = present is not None and version == present.version
        kept = not equal and bool(withhold(subscription, (name,)))
        if present is None and not kept:
            return False
        self._names.hold(subscription, name, version, is_equal=equal, is_kept=kept)
        return True
