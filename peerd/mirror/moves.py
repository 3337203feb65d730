"""Chooses the ids under which a mirror stands in the Secret.

istiod loses calls if a kubeconfig changes in place, and it ignores an id that another Secret has. So a mirror
moves: it appears under a second id, and an id goes only after all istiods have taken another one.
"""

from collections.abc import Callable, Mapping

from peerd.mirror.kubeconfigs import Credentials, Entry

Entries = Mapping[str, Entry | None]
"""Keys of the Secret. None stands for a damaged value, whose last good state istiod may still use."""


def home(name: str, credentials: Credentials, *, aside: bool) -> Entry:
    """Return where a mirror rests. *aside* leaves its name to a real remote secret."""
    return Entry(f"{name}-peerd-{credentials.name}" if aside else name, name, credentials)


def next_entries(
    goal: Entry, present: Entries, *, is_taken: Callable[[Entry], bool], is_ignored: bool, is_calm: bool
) -> Entries:
    """Return the next step of one mirror.

    Args:
        goal: its `home`.
        present: its entries in the Secret.
        is_taken: whether all istiods read an entry.
        is_ignored: some istiod should have begun to read the goal by now.
        is_calm: istiod has had time to see the last removal. If an id returned sooner, it would see a change.
    """
    second = home(goal.name, goal.credentials, aside=True)
    if goal.id not in present:
        return {**present, goal.id: goal} if is_calm or not present else present
    is_there = present[goal.id] == goal
    if is_there and is_taken(goal):
        return {goal.id: goal}
    if is_there and not is_ignored:
        return present
    if second.id not in present:
        return {**present, second.id: second}
    if present[second.id] != second:
        return {key: entry for key, entry in present.items() if key != second.id}
    kept = {second.id: second} | ({goal.id: goal} if is_there else {})
    return kept if is_taken(second) else present
