"""The tables: calls, peers, shared names, clients, the mesh, problems in objects."""

from collections.abc import Sequence
from fractions import Fraction
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

from peerd.derive.names.scope import SHARING_LABEL
from peerd.explain.steps import percent
from peerd.limits import PAGE_NAMES, STATUS_NAMES
from peerd.model.call_status import CallState
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import ServedName, ServingCluster
from peerd.model.identity import CallerKind
from peerd.model.routing import Reason
from peerd.observe.debug import Snapshot, StreamView
from peerd.observe.mesh import MeshCluster
from peerd.observe.page import verdicts
from peerd.observe.page.markup import Content, element, join, name
from peerd.observe.page.table import Choice, Row, Shown, Table, age
from peerd.observe.page.verdicts import badge
from peerd.observe.ztunnels import MissingZtunnel
from peerd.peering.peers import PeerSnapshot
from peerd.status.served_names import ServedNames

_ORDINARY = "Ordinary name"


def calls(snapshot: Snapshot, choice: Choice) -> Table:
    """List the names that have no endpoint, and then those whose calls have moved. The latest are first."""
    troubles = snapshot.troubles

    def show(key: str) -> Shown:
        verdict, since = verdicts.calls(troubles[key]), age(troubles[key].since, snapshot.taken_at)
        return Shown(key.partition("/")[2], "", (verdict,), (since,), href=choice.view(name=key))

    keys = sorted(
        troubles, key=lambda key: (troubles[key].state is CallState.MOVED, -troubles[key].since, key)
    )
    # Thousands of names often have the same trouble.
    examples = {to.state: to for to in troubles.values()}
    severity = {state: verdicts.calls(to).severity for state, to in examples.items()}
    rows = [
        Row(
            severity[troubles[key].state],
            " ".join((key, *troubles[key].clusters, *troubles[key].called)),
            key,
        )
        for key in keys
    ]
    return Table("calls", "Calls", "name", ("Name", "Since"), rows, show, "")


def peers(snapshot: Snapshot, choice: Choice) -> Table:
    command = "join" if snapshot.mode.has_istiod else "multicluster link"
    return Table(
        "peers",
        "Peers",
        "peer",
        ("Cluster", "Since", "Last heartbeat", "Round trip", "Loss", "Services", "Version"),
        [
            Row(
                verdicts.peer(peer, snapshot)[0].severity,
                f"{peer.cluster or peer.key.name} {peer.key.name} {peer.remote.network}",
                peer,
            )
            for peer in snapshot.peers
        ],
        partial(_peer, snapshot, choice),
        _unless_unknown(
            snapshot,
            f"No other cluster is linked. To add one, run `peerd {command} --contexts THIS,OTHER`.",
        ),
    )


def address_of(peer: PeerSnapshot) -> str:
    return peer.traffic.address or f"{', '.join(peer.remote.addresses)}:{peer.remote.port}"


def version_of(peer: PeerSnapshot) -> str:
    return (peer.counts.info.version if peer.counts.info else "") or "unknown"


def _peer(snapshot: Snapshot, choice: Choice, peer: PeerSnapshot) -> Shown:
    now, quality = snapshot.taken_at, snapshot.qualities.get(peer.key)
    network = peer.counts.info.network if peer.counts.info is not None else peer.remote.network
    place = f"Gateway {peer.key} at {address_of(peer)}" + (f", network {network}" if network else "")
    cells = (
        age(peer.status.lost_at or peer.status.since, now),
        age(peer.counts.last_heartbeat, now),
        *(quality.texts if quality else ("unknown", "unknown")),
        f"{peer.counts.services:,}",
        name(version_of(peer)),
    )
    href = choice.view(peer=str(peer.key))
    return Shown(peer.cluster or peer.key.name, place, verdicts.peer(peer, snapshot), cells, href=href)


def refused(peer: PeerSnapshot) -> Table:
    return Table(
        "refused",
        "Not imported",
        "resource",
        ("Resource",),
        [Row(Level.WARNING, each[0], each) for each in peer.counts.refused],
        lambda each: Shown(
            each[0],
            "",
            (badge(Level.WARNING, "refused", each[1], "Correct it in the peer's cluster."),),
            (),
        ),
        "All that it exports is imported.",
    )


def served_name(names: ServedNames, key: str) -> ServedName | None:
    return names.get(key) or names.unpeered(key)


def all_keys(names: ServedNames) -> list[str]:
    return sorted([*names.keys(), *names.unpeered_keys()])


def kind_of_name(host: str, snapshot: Snapshot) -> str:
    return _ORDINARY if host.endswith(f".svc.{snapshot.cluster_domain}") else "Global name"


def shared_names(snapshot: Snapshot, names: ServedNames, choice: Choice, link: str = "") -> Table:
    """List the names, ordinary ones first. Rows are limited, so those that match the search go before all.

    With *link*, the key of an istio-remote Gateway, only the names that come through it are listed.
    """
    keys, search = all_keys(names), choice.search.lower()
    if link:
        keys = [key for key in keys if names.has(key, link)]
    links = [str(peer.key) for peer in snapshot.peers if search and peer.cluster.lower() == search]

    def is_found(key: str) -> bool:
        return search in key.lower() or any(names.has(key, each) for each in links)

    keys.sort(key=lambda key: (not is_found(key), kind_of_name(key, snapshot) != _ORDINARY))
    rows: list[Row] = []
    room = PAGE_NAMES.value
    for key in keys:
        if room <= 0:
            rows.append(Row(Level.UNKNOWN, key, f"{len(keys) - len(rows):,} more names"))
            break
        served = served_name(names, key)
        if served is not None:
            words = " ".join((key, *(to.cluster for to in served.clusters)))
            rows.append(Row(verdicts.served_name(served)[0].severity, words, key))
            room -= 1 + len(served.clusters)
    command = f"kubectl label service NAME {SHARING_LABEL}"
    empty = f"No Service is shared yet. To share one, run `{command}` in each cluster."
    return Table(
        "names",
        "Shared names",
        "name",
        ("Name", "Healthy endpoints"),
        rows,
        partial(_shared_name, snapshot, names, choice),
        _unless_unknown(snapshot, "No name is imported from it." if link else empty),
    )


def _shared_name(snapshot: Snapshot, names: ServedNames, choice: Choice, key: str) -> Shown:
    served = served_name(names, key)
    if served is None:  # this is the row "more names", or the name was removed after the table was made
        return Shown(key, "", (badge(Level.UNKNOWN, "unknown", "search for a name to see it"),), ("",))
    service = f"{kind_of_name(served.host, snapshot)} of Service {served.namespace}/{served.name}"
    state, href = verdicts.served_name(served), choice.view(name=key)
    return Shown(served.host, service, state, (_clusters(served),), href=href)


def _clusters(served: ServedName) -> Content:
    shown = served.clusters[: STATUS_NAMES.value]
    more = len(served.clusters) - len(shown)
    clusters = [element("li", *_serving(each)) for each in shown]
    if more:
        clusters.append(element("li", f"{more:,} more clusters"))
    return element("ul", *clusters, class_="clusters")


def _serving(cluster: ServingCluster) -> Sequence[Content]:
    number = "?" if cluster.healthy is None else f"{cluster.healthy:,}"
    marks = ["stale"] if cluster.stale else []
    if cluster.percent:
        marks.append(f"gets {percent(Fraction(cluster.percent) / 100)}")
    if cluster.reason not in {Reason.SERVING, Reason.NO_ENDPOINTS, Reason.STALE}:
        marks.append(cluster.reason.replace("-", " "))
    return name(cluster.cluster), " ", element("b", number), f" ({', '.join(marks)})" if marks else ""


def clients(snapshot: Snapshot, missing: Sequence[MissingZtunnel]) -> Table:
    now = snapshot.taken_at
    absent = [
        Row(verdicts.ztunnel(each).severity, f"{each.pod} {each.node} ztunnel", each) for each in missing
    ]
    return Table(
        "clients",
        "Clients",
        "client",
        ("Client", "Kind", "Version", "Connected for"),
        absent
        + [
            Row(
                verdicts.client(stream, now).severity,
                f"{stream.proxy or stream.address} {stream.identity} {verdicts.client_kind(stream)}",
                stream,
            )
            for stream in sorted(snapshot.streams, key=attrgetter("proxy"))
        ],
        partial(_client, now),
        "No client is connected to this replica.",
        "istiod serves the ztunnels and waypoints: see `istioctl proxy-status`."
        if snapshot.mode.has_istiod
        else "",
    )


def _client(now: float, stream: StreamView | MissingZtunnel) -> Shown:
    if isinstance(stream, MissingZtunnel):
        return Shown(
            stream.pod or "no ztunnel",
            f"on node {stream.node}",
            (verdicts.ztunnel(stream),),
            ("ztunnel", "", ""),
        )
    of = join(" ", name(stream.cluster)) if stream.kind == CallerKind.PEER else ""
    cells = (join(verdicts.client_kind(stream), of), name(stream.version), age(stream.connected_at, now))
    return Shown(stream.proxy or stream.address, stream.identity, (verdicts.client(stream, now),), cells)


def mesh_table(clusters: Sequence[MeshCluster], now: float) -> Table:
    return Table(
        "mesh",
        "Whole mesh",
        "cluster",
        ("Cluster", "Heard", "Peers", "Names", "Problems"),
        [Row(verdicts.member(cluster).severity, cluster.cluster, cluster) for cluster in clusters],
        partial(_member, now),
        "No other cluster shares its view.",
    )


def _member(now: float, cluster: MeshCluster) -> Shown:
    last_seen = "now" if cluster.unknown_since is None else age(cluster.unknown_since, now)
    view = cluster.view
    if view is None:
        return Shown(cluster.cluster, "", (verdicts.member(cluster),), (last_seen, "?", "?", "?"))
    peers = len(view.neighbours) + view.more
    cells = (
        last_seen,
        f"{peers - len(cluster.trouble):,} of {peers:,}",
        f"{view.names:,}",
        f"{view.problems:,}",
    )
    return Shown(cluster.cluster, "", (verdicts.member(cluster),), cells)


def problems(snapshot: Snapshot, diagnostics: Sequence[Diagnostic]) -> Table:
    return Table(
        "problems",
        "Problems in objects",
        "object field",
        ("Object", "Field"),
        [Row(each.severity, f"{each.code} {each}", each) for each in diagnostics],
        _problem,
        _unless_unknown(snapshot, "peerd uses all objects as they are written."),
    )


def _problem(diagnostic: Diagnostic) -> Shown:
    field = element("code", name(diagnostic.field))
    return Shown(diagnostic.object, diagnostic.where, (replace(diagnostic, state=diagnostic.code),), (field,))


def _unless_unknown(snapshot: Snapshot, text: str) -> str:
    return "Not known yet." if snapshot.not_ready else text
