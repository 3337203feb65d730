"""`/debug/services`: the Services that this cluster or its peers share, page by page."""

from collections.abc import Generator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from peerd import limits
from peerd.model.diagnostic import Diagnostic
from peerd.model.service_details import Importers
from peerd.publish.status_publisher import StatusPublisher
from peerd.status.conditions import problem
from peerd.status.served_names import ServedNames
from peerd.status.shared_services import Server, SharedService, shared_service

_SERVICES_PER_STEP = 20


def services_page(
    statuses: StatusPublisher,
    names: ServedNames,
    problems: Sequence[Diagnostic],
    query: Mapping[str, str],
) -> Generator[None, None, dict[str, Any]]:
    """Return the rows of the parameter `namespace`, or of all. `after` and `next` are as in names.py."""
    namespace, after = query.get("namespace", ""), query.get("after", "")
    keys = sorted(key for key in statuses.shared() if key > after and namespace in {"", key.split("/")[0]})
    of_entries: dict[str, list[Diagnostic]] = {}  # a ServiceEntry has no conditions for these
    for each in problems:
        if each.object.startswith("ServiceEntry/"):
            of_entries.setdefault(each.object, []).append(each)
    rows: list[SharedService] = []
    room = limits.NAMES_PAGE.value
    for key in keys:
        kind, conditions = statuses.current(key)
        conditions += problem(of_entries.get(f"{kind}/{key}", ()))
        rows.append(row := _in_full(shared_service(kind, key, conditions), names, statuses.importers(key)))
        room -= 1 + len(row.served_by) + len(row.importers or ())
        if room <= 0:
            return {"next": key, "services": rows}
        if len(rows) % _SERVICES_PER_STEP == 0:
            yield
    return {"next": "", "services": rows}


def _in_full(row: SharedService, names: ServedNames, importers: Importers | None) -> SharedService:
    """Add what conditions leave out: the rest of long lists, and all that changes with each Pod."""
    if importers is not None:
        row = replace(row, importers=importers.clusters, segment_only=importers.segment_only)
    served = names.get(key := f"{row.namespace}/{row.shares_of}")
    if served is None:  # no peer has the ordinary name
        return replace(row, truncated=False)
    parts = names.parts(key, served.clusters)
    servers = (
        Server(to.cluster, round(100.0 * parts.get(to.cluster, 0), 2), to.healthy) for to in served.clusters
    )
    return replace(row, served_by=tuple(servers), truncated=False)
