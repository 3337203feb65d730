"""On-demand subscriptions: look-ups of single names, and later changes to these names (decision D12)."""

from collections.abc import Iterable
from typing import Protocol

from peerd.limits import NAMES_PER_STREAM, hit
from peerd.model.resource import Frame
from peerd.xds.core.collection import Published
from peerd.xds.core.messages import LimitExceededError, Node
from peerd.xds.core.subscription import Subscription
from peerd.xds.core.wildcard import keep_back


class Follower(Protocol):
    """A stream that follows single names."""

    def affected(self, type_url: str, token: str) -> None:
        """Record that a resource with this *token* (its name, an alias or a group) changed."""


class Interest:
    """Which streams follow which tokens. A token is a name, an alias or a group."""

    def __init__(self) -> None:
        self._followers: dict[tuple[str, str], set[Follower]] = {}

    def __len__(self) -> int:
        return len(self._followers)

    def follow(self, type_url: str, token: str, follower: Follower) -> None:
        self._followers.setdefault((type_url, token), set()).add(follower)

    def leave(self, type_url: str, tokens: Iterable[str], follower: Follower) -> None:
        for token in tokens:
            followers = self._followers.get((type_url, token))
            if followers is not None:
                followers.discard(follower)
                if not followers:
                    del self._followers[type_url, token]

    def publish(self, type_url: str, changes: Iterable[Published]) -> None:
        if not self._followers:
            return
        for change in changes:
            tokens = {change.name}
            for resource in (change.old, change.new):
                if resource is not None:
                    tokens.update(resource.alias_keys(), resource.groups)
            for token in tokens:
                for follower in self._followers.get((type_url, token), ()):
                    follower.affected(type_url, token)


class Names:
    """The names that one stream follows. A wildcard subscription follows none, since it covers all names."""

    __slots__ = ("_interest", "_stream")

    def __init__(self, interest: Interest, stream: Follower) -> None:
        self._interest = interest
        self._stream = stream

    def follow(self, subscription: Subscription, tokens: Iterable[str]) -> None:
        """Follow names, aliases or groups. Raises LimitExceededError if the stream would follow too many."""
        if subscription.wildcard:
            return
        for token in tokens:
            if token not in subscription.named.tokens:
                if len(subscription.named.tokens) >= NAMES_PER_STREAM.value:
                    hit(NAMES_PER_STREAM)
                    raise LimitExceededError(
                        f"{subscription.type_url}: more than {NAMES_PER_STREAM.value} names on one stream;"
                        " subscribe to the wildcard instead"
                    )
                subscription.named.tokens.add(token)
                self._interest.follow(subscription.type_url, token, self._stream)

    def ask(self, subscription: Subscription, name: str) -> None:
        """Record that the client subscribes to *name*. The client gets an answer, then every change."""
        subscription.named.subscribed.add(name)
        subscription.named.keys[name] = None
        self.follow(subscription, (name,))

    def unsubscribe(self, subscription: Subscription, name: str) -> None:
        if name not in subscription.named.subscribed:
            return
        subscription.named.subscribed.discard(name)
        if subscription.wildcard:
            # The wildcard still covers this name, so xDS requires that we send its state again.
            subscription.named.keys[name] = None
        else:
            subscription.named.keys.pop(name, None)
            subscription.named.held.pop(name, None)
            self._unfollow(subscription, name)

    def _unfollow(self, subscription: Subscription, name: str) -> None:
        if name not in subscription.named.subscribed:
            tokens = subscription.named.tokens & {name, *_member_groups(subscription, name)}
            subscription.named.tokens -= tokens
            self._interest.leave(subscription.type_url, tokens, self._stream)

    def close(self, subscriptions: Iterable[Subscription]) -> None:
        """Call this once, when the stream ends."""
        for subscription in subscriptions:
            self.forget(subscription)
        del self._stream  # break the reference cycle (D61)

    def forget(self, subscription: Subscription) -> None:
        """Forget all names, because a wildcard subscription begins or the stream ends."""
        self._interest.leave(subscription.type_url, subscription.named.tokens, self._stream)
        named = subscription.named
        named.tokens, named.dirty, named.held = set(), set(), {}

    def hold(
        self, subscription: Subscription, name: str, version: str, *, is_equal: bool, is_kept: bool
    ) -> None:
        """Record that a resuming client has *name*. *is_kept* means that its changes are withheld."""
        groups = _member_groups(subscription, name)
        subscription.named.held[name] = version
        self.follow(subscription, (name, *groups))
        self.mark(subscription, groups if is_kept else (*groups, name))  # the groups may have new members
        if is_equal or is_kept:
            subscription.named.keys.pop(name, None)  # the client has it, so a request needs no answer

    def mark(self, subscription: Subscription, tokens: Iterable[str]) -> None:
        """Look for changes of *tokens* in the next answer."""
        subscription.named.dirty.update(tokens)

    def first(self, subscription: Subscription, node: Node) -> tuple[Frame, ...]:
        """Return the first answer. It is always sent, even if it has no resources.

        The answer has the node's own resources, the requested resources, and the resources that the client
        has in another version.
        """
        groups = subscription.rules.own_groups
        own = groups(node) if groups is not None else ()
        self.follow(subscription, own)
        self.mark(subscription, own)
        return self.answer(subscription, always=True)

    def answer(self, subscription: Subscription, *, always: bool = False) -> tuple[Frame, ...]:
        """Return a response with the requested resources and the changes to followed names."""
        source = subscription.source
        puts: dict[str, None] = {}
        # A resuming client has these names, but they did not exist when its versions were compared. Some of
        # them may exist again by now.
        removals = {name: None for name in subscription.removals if subscription.get(name) is None}
        puts.update(dict.fromkeys(name for name in subscription.removals if name not in removals))
        subscription.removals = ()
        keys, subscription.named.keys = subscription.named.keys, {}
        dirty, subscription.named.dirty = subscription.named.dirty, set()
        for key in keys:
            names = source.resolve(key)
            if key not in names:
                # No resource has exactly this name. Send a removal, because the client waits for an answer.
                removals[key] = None
            puts.update(dict.fromkeys(names))
        if not subscription.wildcard:
            self._changed(subscription, puts, removals, sorted(dirty))
            self._with_members(subscription, puts)
            subscription.cursor = source.revision
        if not (puts or removals or always):
            return ()
        subscription.replies.repeat(puts)
        view = None if subscription.wildcard else subscription.view
        return source.answer(subscription.span("d"), puts, removals, aliases=True, view=view)

    def _changed(
        self,
        subscription: Subscription,
        puts: dict[str, None],
        removals: dict[str, None],
        dirty: Iterable[str],
    ) -> None:
        source, held = subscription.source, subscription.named.held
        for token in dirty:
            if token in held and source.get(token) is None and not keep_back(subscription, (), (token,)):
                del held[token]
                removals[token] = None
                self._unfollow(subscription, token)
            for name in (*source.resolve(token), *source.members(token)):
                resource = subscription.get(name)
                if resource is None or held.get(name) == resource.version:
                    continue
                if not keep_back(subscription, (name,), ()):
                    puts[name] = None

    def _with_members(self, subscription: Subscription, puts: dict[str, None]) -> None:
        """Record that the client gets *puts*.

        For each name that is new to the client, add the members of its `member_groups` to *puts*.
        """
        source, held = subscription.source, subscription.named.held
        waiting = list(puts)
        while waiting:
            name = waiting.pop()
            resource = subscription.get(name)
            if resource is None:
                continue
            known, held[name] = name in held, resource.version
            if known and not resource.resend_group:
                continue
            groups = _member_groups(subscription, name)
            self.follow(subscription, (name, *groups))
            for member in (member for group in groups for member in source.members(group)):
                if member not in puts and (resource.resend_group or member not in held):
                    puts[member] = None
                    waiting.append(member)


def _member_groups(subscription: Subscription, name: str) -> tuple[str, ...]:
    """Return the groups that belong to *name*. A client that gets *name* also gets their members."""
    groups = subscription.rules.member_groups
    return groups(name) if groups is not None else ()
