"""Responses of wildcard subscriptions, and resources that are withheld (decisions D4, D8, D13)."""

from collections.abc import Generator, Iterable, Iterator, Sequence

from peerd.model.resource import Frame
from peerd.xds.core.subscription import Subscription

_REDEFINED = object()
"""Means that the client has the newest definition of a name. For such a name, only a removal is withheld."""


def withhold(subscription: Subscription, names: Iterable[str]) -> frozenset[str]:
    """Let the rules select from *names*. Withhold changes to the selected names, and return these names.

    The client already has these resources, in other versions.
    """
    rule = subscription.rules.withheld
    if not rule.active():
        return frozenset()
    kept = tuple(name for name in names if rule(subscription.type_url, name))
    for name in kept:  # keep the order of the names, because they are later released in this order
        subscription.withheld[name] = rule.definition(subscription.type_url, name)
    return frozenset(kept)


def keep_back(subscription: Subscription, puts: Iterable[str], removals: Iterable[str]) -> frozenset[str]:
    """Return the changed names that are withheld from the client now."""
    rule = subscription.rules.withheld
    kept, url, withheld = set(), subscription.type_url, subscription.withheld
    for name in puts if withheld else ():
        if name in withheld:
            if not rule(url, name):
                del withheld[name]
            elif not _redefined(subscription, name):
                kept.add(name)
    for name in removals:
        if rule(url, name) if name in withheld else rule.lingers(url, name):
            withheld.setdefault(name, _REDEFINED)
            kept.add(name)
        else:
            withheld.pop(name, None)
    return frozenset(kept)


def release(subscription: Subscription) -> tuple[str, ...]:
    """Return names that may be sent now: the rules allow them again, or their definition changed."""
    rule, withheld = subscription.rules.withheld, subscription.withheld
    released = []
    for name, definition in list(withheld.items()):
        if not rule(subscription.type_url, name):
            del withheld[name]
            if definition is not _REDEFINED or subscription.source.get(name) is None:
                released.append(name)
        elif definition is not _REDEFINED and _redefined(subscription, name):
            released.append(name)
    return tuple(released)


def _redefined(subscription: Subscription, name: str) -> bool:
    """Return whether our cluster's definition of *name* changed.

    The removal of the resource does not count as a change, because it may only mean that the definitions from
    peers are missing.
    """
    rule, before = subscription.rules.withheld, subscription.withheld[name]
    if before is _REDEFINED or subscription.source.get(name) is None:
        return before is _REDEFINED
    now = rule.definition(subscription.type_url, name)
    if now is None or now == before:
        return False
    subscription.withheld[name] = _REDEFINED
    return True


SLICE = 2_000  # compare this many map entries (2 ms), then let other tasks run


def compare(subscription: Subscription, versions: Sequence[bytes]) -> Iterator[None]:
    """Compare *versions* in slices to find what the client lacks. Bad entries raise ValueError."""
    source = subscription.source
    # Later changes will be read from the change log.
    subscription.start.compared = source.revision
    difference = yield from source.compare(versions)
    kept = withhold(subscription, (*difference.removals, *difference.differing))
    puts, removals = difference.lacking + difference.differing, difference.removals
    if not difference.whole:
        puts += yield from _revived(subscription, puts)
    if kept:
        puts = tuple(name for name in puts if name not in kept)
        removals = tuple(name for name in removals if name not in kept)
    subscription.puts, subscription.removals = puts, removals
    subscription.start.lacking = frozenset(difference.lacking)
    subscription.start.whole = difference.whole and not kept


def _revived(subscription: Subscription, puts: tuple[str, ...]) -> Generator[None, None, tuple[str, ...]]:
    """Return unchanged names that the client may have dropped. They are sent again with *puts*."""
    source = subscription.source
    groups: list[str] = []
    for start in range(0, len(puts), SLICE):
        if start:
            yield
        resources = map(source.get, puts[start : start + SLICE])
        groups += [resource.resend_group for resource in resources if resource and resource.resend_group]
    return tuple(dict.fromkeys(member for group in groups for member in source.members(group)))


def first(subscription: Subscription) -> tuple[Frame, ...]:
    source = subscription.source
    since, subscription.removed = subscription.start.compared, source.revision
    subscription.replies.repeat(list(subscription.replies.rejections))
    if not subscription.start.resumed:
        return source.snapshot()
    # Send the result of the comparison, and the changes since the comparison began. If a name was created
    # and removed in that time, send its removal too. The name may have existed at the moment when the
    # client's version was compared.
    net, gone = source.net(since), source.gone(since, source.revision)
    kept = keep_back(subscription, net.puts, gone)
    removals = tuple(
        name
        for name in dict.fromkeys((*subscription.removals, *gone))
        if source.get(name) is None and name not in subscription.start.lacking and name not in kept
    )
    whole = subscription.start.whole and not kept
    # Half of all resources may differ, so this must be fast. `answer` leaves out removed names.
    puts = () if whole else tuple(dict.fromkeys((*subscription.puts, *net.puts)))
    if kept:
        puts = tuple(name for name in puts if name not in kept)
    subscription.puts, subscription.removals, subscription.start.lacking = (), (), frozenset()
    if subscription.rules.removals_after:
        subscription.late, removals = removals, ()
    if whole:
        rest = source.answer(subscription.span("r"), (), removals) if removals else ()
        return source.snapshot() + rest
    if subscription.rules.resume is not None and not removals and not any(map(source.get, puts)):
        return ()  # no empty response is needed, because the server sends `Resume.notice` next
    return source.answer(subscription.span("r"), puts, removals)


def released(subscription: Subscription) -> tuple[Frame, ...]:
    """Return the changes of names that are no longer withheld."""
    source = subscription.source
    puts = tuple(name for name in subscription.puts if source.get(name) is not None)
    removals = tuple(name for name in subscription.removals if source.get(name) is None)
    subscription.puts = subscription.removals = ()
    if subscription.rules.removals_after:
        subscription.late, removals = (*subscription.late, *removals), ()
    subscription.replies.repeat(puts)
    return source.answer(subscription.span("h"), puts, removals) if puts or removals else ()


def changes(subscription: Subscription) -> tuple[Frame, ...]:
    source = subscription.source
    if subscription.cursor == source.revision:
        return ()
    removals = not subscription.rules.removals_after
    rule = subscription.rules.withheld
    if subscription.withheld or rule.active():
        net = source.net(subscription.cursor)
        kept = keep_back(subscription, net.puts, net.removals if removals else ())
        if kept:
            subscription.cursor = source.revision
            puts = tuple(name for name in net.puts if name not in kept)
            gone = tuple(name for name in net.removals if name not in kept) if removals else ()
            return source.answer(subscription.span("k"), puts, gone) if puts or gone else ()
    frames = source.changes(subscription.cursor, removals=removals)
    subscription.cursor = source.revision
    return frames


def late_removals(subscription: Subscription, until: int) -> tuple[Frame, ...]:
    """Return the removals up to revision *until*; the client has accepted the changes that caused them."""
    if until < subscription.removed or (until == subscription.removed and not subscription.late):
        return ()
    source = subscription.source
    since, subscription.removed = subscription.removed, until
    late = tuple(name for name in subscription.late if source.get(name) is None)
    subscription.late = ()
    if not late:
        return source.removals(since, until)
    return source.answer(subscription.span("x"), (), (*late, *source.gone(since, until)))
