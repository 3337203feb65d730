"""`/debug/names`: the clusters that serve each global name, page by page."""

from collections.abc import Mapping
from typing import Any

from peerd import limits
from peerd.derive.federation.served_names import ServedNames
from peerd.model.federation import ServedName


def names_page(names: ServedNames, query: Mapping[str, str]) -> dict[str, Any]:
    """Return the names after `after` whose `<namespace>/<host>` contains `search`. Call it in a thread.

    `gateway` lists links as `<namespace>/<name>` with commas; then only names from these links are returned.
    `next` is the `after` of the next page; empty on the last one. `total` counts all matches of `search`.
    """
    gateways = frozenset(filter(None, query.get("gateway", "").split(",")))
    search, after = query.get("search", "").lower(), query.get("after", "")
    keys = [key for key in names.keys() if search in key.lower()]  # noqa: SIM118 (`names` is not a mapping)
    shown: list[ServedName] = []
    room, looks = limits.NAMES_PAGE.value, limits.PAGE_NAMES.value
    last = ""
    for key in keys:
        if key <= after:
            continue
        if room <= 0 or looks <= 0:
            return {"total": len(keys), "next": last, "names": shown}
        name = names.get(key)
        if name is not None:
            looks -= 1 + len(name.clusters)
            if not gateways or any(each.gateway in gateways for each in name.clusters):
                shown.append(name)
                room -= 1 + len(name.clusters)
        last = key
    return {"total": len(keys), "next": "", "names": shown}
