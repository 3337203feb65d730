"""The view of one peer: its link, the way to its endpoints, its names, problems and changes."""

from peerd.model.diagnostic import Level
from peerd.model.gateway_history import host_port_text
from peerd.observe.page import tables, verdicts
from peerd.observe.page.change_list import draw_changes
from peerd.observe.page.frame import Facts, document, sentence
from peerd.observe.page.markup import Content, element, join, name, prose
from peerd.observe.page.table import Choice, age, badges, draw, fact_list, reasons, section, size
from peerd.peering.peers import PeerSnapshot
from peerd.status.gateway_conditions import PathFacts


def peer_view(facts: Facts, peer: PeerSnapshot, path: PathFacts, choice: Choice) -> bytes:
    snapshot, link = facts.snapshot, str(peer.key)
    cluster, state = peer.cluster or peer.key.name, verdicts.peer(peer, snapshot)
    own = [each for each in snapshot.diagnostics if each.object == f"Gateway/{link}"]
    problems = tables.problems(snapshot, own)
    control: list[tuple[str, Content]] = [
        ("State", join(badges(*state), reasons(state))),
        *_control_plane(peer, snapshot.taken_at),
    ]
    if (istiod := verdicts.istiod(snapshot, link)) is not None:
        control.insert(1, ("istiod", join(badges(istiod), reasons((istiod,)))))
        state = verdicts.worst_first(*state, istiod)
    way = [*_way(peer, path), ("Path of calls", str(snapshot.qualities.get(peer.key, "not measured")))]
    return document(
        snapshot,
        choice,
        ("Peer", cluster),
        (
            max(Level.OK, state[0].severity, *(row.level for row in problems.rows)),
            sentence(state[0], problems),
        ),
        section("link", "Link", element("div", fact_list(control), fact_list(way), class_="cluster")),
        draw(tables.shared_names(snapshot, facts.names, choice, link), choice),
        draw(tables.refused(peer), choice) if peer.counts.refused else "",
        draw(problems, choice) if own else "",
        draw_changes([each for each in facts.changes if each.link == link], snapshot.taken_at, choice),
    )


def _control_plane(peer: PeerSnapshot, now: float) -> list[tuple[str, Content]]:
    traffic = peer.traffic
    round_trip = "unknown" if traffic.round_trip is None else f"{1000 * traffic.round_trip:,.0f} ms"
    return [
        ("Since", age(peer.status.lost_at or peer.status.since, now)),
        ("Last heartbeat", age(peer.counts.last_heartbeat, now)),
        ("Control plane at", name(tables.address_of(peer))),
        ("Its peerd answers in", round_trip) if peer.connected else ("Its peerd", "does not answer"),
        ("Received, sent", f"{size(traffic.received_bytes)}, {size(traffic.sent_bytes)}"),
    ]


def _way(peer: PeerSnapshot, path: PathFacts) -> list[tuple[str, Content]]:
    info = peer.counts.info
    told = ", ".join(host_port_text((each.value, each.port)) for each in (info.addresses if info else ()))
    return [
        ("Gateway", name(str(peer.key))),
        ("Network", name((info.network if info else peer.remote.network) or "not named")),
        ("Trust domain", name(peer.remote.trust_domain)),
        ("Version", name(tables.version_of(peer))),
        ("It announces", name(told or "no gateway")),
        ("Probes", element("bdi", prose(path.message or "no result"))),
    ]
