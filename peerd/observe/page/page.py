"""The first view of the page: this cluster, and a table of everything else."""

from collections.abc import Iterable, Iterator, Sequence
from heapq import nlargest
from itertools import chain

from peerd import __version__
from peerd.model.call_status import CallState
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import PeerState
from peerd.model.printable import some
from peerd.observe.debug import Snapshot
from peerd.observe.flows import Flow, State, mesh_traffic
from peerd.observe.mesh import MeshCluster, mesh
from peerd.observe.page import tables, verdicts
from peerd.observe.page.change_list import CHANGES_TITLE, draw_changes
from peerd.observe.page.frame import Facts, document
from peerd.observe.page.markup import Content, Markup, element, join, name
from peerd.observe.page.mesh_picture import DrawnLink, Site, draw_mesh, group
from peerd.observe.page.own_cluster import cluster_verdicts, readiness
from peerd.observe.page.table import Choice, Table, age, badges, draw, fact_list, reasons
from peerd.observe.page.traffic_table import traffic_table
from peerd.observe.traffic import MINUTES, Traffic

_FEW = 3  # with more peers, the links between them and their numbers would cover the picture
_VERBS = {CallState.LOSSY: "lose packets", CallState.SOME_FAIL: "fail in part", CallState.MOVED: "have moved"}
_OPENINGS = {
    Level.ERROR: "Something is wrong with ",
    Level.WARNING: "It works, but look at ",
    Level.UNKNOWN: "Not known yet: ",
}


def page(facts: Facts, choice: Choice, traffic: Traffic | None = None) -> bytes:
    """Return the view as UTF-8. Call this function in a thread: 20,000 names take half a second.

    *traffic* is None if this cluster does not count.
    """
    snapshot = facts.snapshot
    clusters = mesh(snapshot)
    is_shared = any(each.view for each in clusters[1:])
    mesh_table = [tables.mesh_table(clusters, snapshot.taken_at)] if is_shared else []
    counted = mesh_traffic(traffic, clusters, snapshot.taken_at)
    is_counted = any(each.state is not State.MISSING for each in counted.reports)
    shown = (
        tables.peers(snapshot, choice),
        tables.shared_names(snapshot, facts.names, choice),
        tables.clients(snapshot, facts.missing),
        *([traffic_table(counted, traffic, snapshot.taken_at)] if is_counted else []),
        *mesh_table,
        tables.problems(snapshot, snapshot.diagnostics),
    )
    own = tuple(cluster_verdicts(snapshot, clusters))
    calls = tables.calls(snapshot, choice)
    return document(
        snapshot,
        choice,
        ("Cluster", snapshot.cluster),
        _summary(snapshot, own, shown, calls.levels),
        _tools(choice, shown),
        draw(calls, choice) if calls.rows else "",
        _cluster(snapshot, own, _picture(snapshot, clusters, counted.flows)),
        *(draw(table, choice) for table in shown),
        draw_changes(facts.changes, snapshot.taken_at, choice),
    )


def _about_calls(snapshot: Snapshot) -> str:
    """Return the sentences with which the page begins while calls fail or have moved."""
    hosts: dict[str, list[str]] = {verb: [] for verb in ("fail", *_VERBS.values())}
    for key, trouble in sorted(snapshot.troubles.items()):
        hosts[_VERBS.get(trouble.state, "fail")].append(key.partition("/")[2])
    return "".join(
        f"Calls to {len(names):,} name{'s' * (len(names) > 1)} {verb}: {some(names, most=2)}. "
        for verb, names in hosts.items()
        if names
    )


def _summary(
    snapshot: Snapshot,
    own: Iterable[tuple[str, Diagnostic]],
    shown: Sequence[Table],
    of_calls: Iterable[Level],
) -> tuple[Level, Markup]:
    """Return the worst level, and sentences with links to each faulty peer and to all else of that level."""
    cluster = max(verdict.severity for _, verdict in own)
    levels = [table.levels for table in shown]
    level = max((cluster, Level.OK, *of_calls, *chain.from_iterable(levels)))
    if level is Level.OK:
        counts = [_amount(table, each.total()) for table, each in zip(shown[:3], levels, strict=False)]
        return level, join(f"All is well: {', '.join(counts[:-1])} and {counts[-1]}.")
    links = [element("a", "this cluster", href="#cluster")] if cluster is level else []
    peers = [row for row in shown[0].rows if row.level >= min(level, Level.WARNING)]
    if peers:
        named = (shown[0].show(row.item) for row in nlargest(_FEW, peers, key=lambda row: row.level))
        text = some([f"{peer.title} ({peer.verdicts[0].state})" for peer in named], len(peers))
        links.append(element("a", name(f"peer{'s' * (len(peers) > 1)} {text}"), href="#peers"))
    for table, each in zip(shown[1:], levels[1:], strict=True):
        if each[level]:
            whole = table.id != "problems"  # the table of problems has no healthy rows, so no total is shown
            text = (
                f"{each[level]:,} of {_amount(table, each.total())}" if whole else _amount(table, each[level])
            )
            links.append(element("a", text, href=f"#{table.id}"))
    links = links or [element("a", "the calls", href="#calls")]
    # As in "a, b and c".
    between = ["", *[", "] * (len(links) - 2), " and "][: len(links)]
    calls = _about_calls(snapshot)
    is_harmless = peers and not (calls or snapshot.not_ready or levels[1][Level.ERROR])
    ending = ". No calls are known to fail or to have moved." if is_harmless else "."
    return level, join(
        f"{calls}Look at " if calls else _OPENINGS[level], *zip(between, links, strict=True), ending
    )


def _amount(table: Table, count: int) -> str:
    return f"{count:,} {table.row}" if count == 1 else f"{count:,} {table.row}s"


def _tools(choice: Choice, shown: Iterable[Table]) -> Markup:
    links = [
        ("cluster", "This cluster"),
        *((table.id, table.title) for table in shown),
        ("changes", CHANGES_TITLE),
    ]
    hidden = element("input", type="hidden", name_="refresh", value="off") if not choice.refresh else ""
    return element(
        "div",
        element(
            "nav",
            element("ul", *(element("li", element("a", text, href=f"#{id_}")) for id_, text in links)),
            aria_label="Sections",
        ),
        element(
            "form",
            element("label", "Find", for_="q"),
            element(
                "input", id="q", name_="q", type="search", value=choice.search, maxlength=300, dir="auto"
            ),
            hidden,
            element("button", "Search"),
            element("a", "Show all", href=choice.link(q="")) if choice.search else "",
            action="/",
            role="search",
        ),
        class_="tools",
    )


def _cluster(snapshot: Snapshot, own: Iterable[tuple[str, Diagnostic]], picture: Markup) -> Markup:
    facts: list[tuple[str, Content]] = [
        (title, join(badges(verdict), reasons((verdict,)))) for title, verdict in own
    ]
    facts += [
        ("Network", name(snapshot.network or "not named")),
        ("Trust domain", name(snapshot.trust_domain)),
        ("Version", join(__version__, f", mode {snapshot.mode}")),
        ("Running for", age(snapshot.started_at, snapshot.taken_at)),
    ]
    return element(
        "section",
        element("div", element("h2", "This cluster", id="cluster-title"), fact_list(facts)),
        picture,
        id="cluster",
        class_="cluster",
        aria_labelledby="cluster-title",
    )


def _picture(snapshot: Snapshot, clusters: Sequence[MeshCluster], flows: Iterable[Flow]) -> Markup:
    own = Site("", snapshot.cluster, readiness(snapshot))
    sites = [
        Site(
            str(peer.key),
            peer.cluster or peer.key.name,
            verdicts.peer(peer, snapshot)[0],
        )
        for peer in snapshot.peers
        if not peer.remote.self_peer
    ]
    sites += [
        Site(f"/{each.cluster}", each.cluster, verdicts.member(each)) for each in clusters if each.known_by
    ]
    around = group(sites)
    links = [
        DrawnLink(own.id, site.id, site.verdict.severity) for site in around if not site.id.startswith("/")
    ]
    others = list(_links_of_others(around, clusters))
    if len(around) <= _FEW:
        links = _with_connections([*links, *others], (own, *around), flows)
    else:
        links = _with_connections(links, (own, *around), flows)
        peers = {link.end for link in links}
        links += (each for each in others if each.level is not Level.OK or {each.start, each.end} - peers)
    drawn = draw_mesh(own, around, links)
    if not any(link.connections is not None for link in links):
        return element("figure", drawn)
    text = f"Numbers: new connections in the last {MINUTES} minutes, in both directions"
    return element("figure", drawn, element("figcaption", text))


def _with_connections(
    links: Iterable[DrawnLink], sites: Iterable[Site], flows: Iterable[Flow]
) -> list[DrawnLink]:
    """Give each link its current number of new connections, and the state of the worse direction."""
    ids = {site.label: site.id for site in sites}
    by_ends: dict[frozenset[str], list[Flow]] = {}
    for flow in flows:
        if flow.pair.source in ids and flow.pair.destination in ids:
            by_ends.setdefault(frozenset((ids[flow.pair.source], ids[flow.pair.destination])), []).append(
                flow
            )

    def numbered(link: DrawnLink) -> DrawnLink:
        both = by_ends.get(frozenset((link.start, link.end)), [])
        counts = [
            each.pair.opened
            for each in both
            if each.pair.opened is not None and each.report.state is State.CURRENT
        ]
        if not counts:
            return link
        return link._replace(
            connections=sum(counts), traffic=max(verdicts.flow(each).severity for each in both)
        )

    return list(map(numbered, links))


def _links_of_others(sites: Iterable[Site], clusters: Iterable[MeshCluster]) -> Iterator[DrawnLink]:
    """Yield the links reported by the clusters in *sites*. If the two ends disagree, the worse state wins."""
    ids = {site.label: site.id for site in sites}
    levels: dict[tuple[str, str], Level] = {}
    for cluster in clusters:
        view = cluster.view
        for neighbour in () if view is None or cluster.cluster not in ids else view.neighbours:
            if neighbour.cluster in ids:
                level = Level.OK if neighbour.state == PeerState.LIVE else Level.WARNING
                if cluster.unknown_since is not None:
                    level = Level.UNKNOWN
                start, end = sorted((ids[cluster.cluster], ids[neighbour.cluster]))
                levels[start, end] = max(level, levels.get((start, end), level))
    return (DrawnLink(start, end, level) for (start, end), level in levels.items())
