"""Shares something scarce among callers: the caller who holds the most loses first."""

from collections.abc import Hashable, Iterator


class FairShare[T: Hashable]:
    """Items, each with an owner and a weight. The owners are in a line, and their items are in order of age.

    A server that is full could refuse newcomers, but then a flood would keep everybody out. Instead it drops
    an item of the `heaviest` owner.
    """

    def __init__(self) -> None:
        self.total = 0
        self._owners: dict[T, Hashable] = {}
        self._items: dict[Hashable, dict[T, int]] = {}
        self._weights: dict[Hashable, int] = {}

    def __len__(self) -> int:
        return len(self._owners)

    def items(self) -> list[T]:
        return list(self._owners)

    def put(self, item: T, owner: Hashable, weight: int = 1) -> None:
        """Add *item*, or change its owner or weight. An item keeps its age while its owner stays."""
        if self._owners.get(item, owner) != owner:
            self.remove(item)
        self._owners[item] = owner
        items = self._items.setdefault(owner, {})
        more = weight - items.get(item, 0)
        items[item] = weight
        self._weights[owner] = self._weights.get(owner, 0) + more
        self.total += more

    def remove(self, item: T) -> None:
        """Do nothing if *item* is absent."""
        if item not in self._owners:
            return
        owner = self._owners.pop(item)
        weight = self._items[owner].pop(item)
        self._weights[owner] -= weight
        self.total -= weight
        if not self._items[owner]:
            del self._items[owner], self._weights[owner]

    def weight_of(self, owner: Hashable) -> int:
        return self._weights.get(owner, 0)

    def heaviest(self) -> Hashable:
        """Return the owner who holds the most. Of equal owners, return the one who came first."""
        return max(self._weights, key=self._weights.__getitem__)

    def oldest_of(self, owner: Hashable) -> T:
        return next(iter(self._items[owner]))

    def newest_of(self, owner: Hashable) -> T:
        return next(reversed(self._items[owner]))

    def largest_of(self, owner: Hashable) -> T:
        items = self._items[owner]
        return max(items, key=items.__getitem__)

    def firsts(self) -> Iterator[T]:
        """Yield the oldest item of each owner, in the order of the line."""
        return map(self.oldest_of, self._items)

    def pop_next(self) -> T:
        """Remove the oldest item of the first owner, who then goes to the end of the line."""
        return self.pop_of(next(iter(self._items)))

    def pop_of(self, owner: Hashable) -> T:
        item = self.oldest_of(owner)
        self._items[owner] = self._items.pop(owner)
        self.remove(item)
        return item
