"""Chooses the cluster ids under which a mirror is listed in the Secret.

istiod loses calls if a kubeconfig changes in place, and it ignores an id that another Secret has. So a mirror
moves: it appears under a second id, and an id goes only after all istiods have synced another one.
"""

from collections.abc import Callable, Mapping

from peerd.addon.mirror_server.kubeconfigs import MirrorCredentials, SecretEntry

SecretEntries = Mapping[str, SecretEntry | None]
"""Keys of the Secret. None stands for a damaged value, whose last good state istiod may still use."""


def desired_entry(name: str, credentials: MirrorCredentials, *, use_second_id: bool) -> SecretEntry:
    """Return the Secret's entry for the mirror *name*, with that name as its cluster id.

    With *use_second_id* it gets a derived id instead, which leaves the name to a real remote secret.
    """
    return SecretEntry(f"{name}-peerd-{credentials.name}" if use_second_id else name, name, credentials)


def next_entries(
    desired: SecretEntry,
    present: SecretEntries,
    *,
    is_taken: Callable[[SecretEntry], bool],
    is_ignored: bool,
    may_add_id: bool,
) -> SecretEntries:
    """Return the entries that one mirror should have next, one safe step closer to only *desired*.

    Args:
        desired: the entry that the mirror should end up with.
        present: its entries in the Secret.
        is_taken: whether all istiods have synced an entry.
        is_ignored: some istiod should have begun to read *desired* by now, so a second id is needed.
        may_add_id: istiod has had time to see the last removal. If an id returned sooner, istiod would see
            a kubeconfig that has changed in place.
    """
    second = desired_entry(desired.name, desired.credentials, use_second_id=True)
    if desired.id not in present:
        return {**present, desired.id: desired} if may_add_id or not present else present
    is_there = present[desired.id] == desired
    if is_there and is_taken(desired):
        return {desired.id: desired}
    if is_there and not is_ignored:
        return present
    if second.id not in present:
        return {**present, second.id: second}
    if present[second.id] != second:
        return {key: entry for key, entry in present.items() if key != second.id}
    kept = {second.id: second} | ({desired.id: desired} if is_there else {})
    return kept if is_taken(second) else present
