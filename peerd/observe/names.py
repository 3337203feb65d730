"""`/debug/names`: the clusters that serve each global name, page by page."""

from collections.abc import Mapping
from typing import Any

from peerd import limits
from peerd.model.federation import ServedName
from peerd.status.served_names import ServedNames


def names_page(names: ServedNames, query: Mapping[str, str]) -> dict[str, Any]:
    """Return one page of global names. Call this function in a thread.

    The key of a name is `<namespace>/<host>`. The page has only names whose key contains the query parameter
    `search`. It skips all keys up to and including the parameter `after`. The parameter `gateway` is a
    comma-separated list of links, each written as `<namespace>/<name>`. If it is set, only names from these
    links are returned. With `affected=true`, only names whose calls fail or have moved are returned.

    In the result, `next` is the value to pass as `after` for the next page. It is empty on the last page.
    `total` is the number of all names that match `search`.
    """
    gateways = frozenset(filter(None, query.get("gateway", "").split(",")))
    search, after = query.get("search", "").lower(), query.get("after", "")
    known = names.affected() if query.get("affected") == "true" else names.keys()
    keys = [key for key in known if search in key.lower()]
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
