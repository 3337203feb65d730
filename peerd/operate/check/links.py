"""Checks of gateways and links: which peers are connected, and which peers answer now."""

import shlex
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.federation import PeerState
from peerd.model.key import BareMetadata
from peerd.model.keys import EXPIRE_AFTER, SERVICE_TYPE
from peerd.model.printable import some
from peerd.model.problems.checks import CheckProblem
from peerd.model.problems.links import LinkProblem
from peerd.model.wording import awaits_link_back
from peerd.operate.check.dial_fixes import fix_of_link, link_command, relink
from peerd.operate.check.dials import dial_findings
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of, only, summary
from peerd.operate.check.problems import finding_of
from peerd.operate.check.services import exported
from peerd.operate.clusters import peerd_command
from peerd.operate.links import Link, problem_of
from peerd.operate.pages import CONTROL_PLANE, DATA_PLANE, MESH, PEERS, MeshRow, PeerRow
from peerd.operate.times import moment, seconds_of
from peerd.operate.trees import Tree, annotation, conditions, key_of
from peerd.status.conditions import ACCEPTED, CONNECTED, PROGRAMMED, SUCCEEDED
from peerd.status.gateway_conditions import connection_problem

_CONNECT_SECONDS = 120.0  # time for a peerd to reconnect; it tries again after a minute at the latest


def join(mesh: Mesh) -> Iterator[Line]:
    """Show what `peerd join` would say about clusters that have no peerd yet."""
    if mesh.joining:
        yield line_of(mesh.joining, "nothing stops `peerd join`", listed=True)


def gateway(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    gateways = here.gateways
    if not gateways:
        fix = shlex.join(("peerd", "multicluster", "expose", "--context", here.context))
        problem = CheckProblem.NoGateway.of(fix)
        yield line_of([problem]) if mesh.precheck else only(Level.INFO, problem.message, fix=fix)
        return
    findings = [_gateway(here, tree) for tree in gateways]
    yield line_of(findings, "every gateway has an address", listed=True)


def _gateway(here: ClusterFacts, tree: Tree) -> Diagnostic:
    by_type = conditions(tree)
    refused = next(
        (each for name in (ACCEPTED, PROGRAMMED) if (each := by_type.get(name, {})).get("status") == "False"),
        None,
    )
    addresses = _gateway_addresses(here, tree)
    if refused is None and (other := _announced_instead(here, tree)):
        state = f"has node ports that no peer learns, because the gateway in {other} is older"
        problem = CheckProblem.GatewayNotReady(
            f"Gateway/{key_of(tree)}", "spec", key_of(tree), state, "delete one of the two gateways"
        )
        return problem.as_warning()
    if refused is None and addresses:
        return note(
            Level.OK, f"{key_of(tree)} available at {', '.join(addresses)}", f"Gateway/{key_of(tree)}"
        )
    refused = refused or by_type.get(PROGRAMMED) or {}
    state = f"is at {', '.join(addresses)}, but has a problem" if addresses else "has no address"
    field = "spec" if refused.get("type") == ACCEPTED else "status.addresses"
    fix = here.describe(tree) if addresses else here.describe(tree, "service")
    if not addresses and here.mode.has_istiod:
        option = shlex.join(("--node-ports", here.context))
        fix += f"; if the cluster has no load balancers, run `peerd join` again with `{option}`"
    return replace(
        CheckProblem.GatewayNotReady(f"Gateway/{key_of(tree)}", field, key_of(tree), state, fix),
        reason=str(refused.get("message", "")),
        since=str(refused.get("lastTransitionTime") or ""),
        works="calls from this cluster to others",
    )


def _announced_instead(here: ClusterFacts, tree: Tree) -> str:
    """Return the namespace of the gateway whose addresses peers learn in place of these node ports, or ""."""
    with suppress(UnknownError):
        announced = here.overview.gateway
        has_node_ports = annotation(tree, SERVICE_TYPE.name).lower() == "nodeport"
        if (
            has_node_ports
            and announced.addresses
            and announced.namespace not in {"", tree["metadata"]["namespace"]}
        ):
            return announced.namespace
    return ""


def _gateway_addresses(here: ClusterFacts, tree: Tree) -> list[str]:
    """For a NodePort gateway, only peerd's debug page has the addresses at which peers reach it."""
    if annotation(tree, SERVICE_TYPE.name).lower() == "nodeport":
        try:
            return [f"{at.value}:{at.port}" for at in here.overview.gateway.addresses]
        except UnknownError:
            pass
    return [str(each["value"]) for each in (tree.get("status") or {}).get("addresses") or ()]


def peers(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    """Check that every link is connected, on every replica."""
    links = here.links
    findings = [finding for link in links for finding in _peer(here, mesh, link)] + [*_one_way(here, mesh)]
    if not findings:
        fix = (
            mesh.join_command() if here.mode.has_istiod else peerd_command("multicluster link", mesh.contexts)
        )
        yield only(Level.INFO, "no other cluster is linked", fix=fix)
        return
    lost = sum(finding.severity is Level.ERROR for finding in findings)
    fine = summary(findings, "all peers are connected")
    text = f"not connected to {lost} of {len(links)} peers" if lost else fine
    yield Line(text, tuple(findings), listed=True)


def _peer(here: ClusterFacts, mesh: Mesh, link: Link) -> Iterator[Diagnostic]:
    rows = link.rows
    accepted = conditions(link.tree).get(ACCEPTED) or {}
    if not rows and accepted.get("status") == "False":
        yield _disconnected(here, mesh, link, accepted["message"], accepted["lastTransitionTime"])
        return
    if not rows:
        yield _by_conditions(here, mesh, link)
        return
    lost = {name: row for name, row in rows.items() if not row.connected and row.state != "self"}
    if lost:
        name, row = next(iter(lost.items()))
        reason = row.reason if len(lost) == len(rows) else f"Pod {name}: {row.reason}"
        works = _kept(here, link, row) if len(lost) == len(rows) else "the other replicas are connected"
        finding = _disconnected(here, mesh, link, reason, row.lost_at or row.since, works=works)
        if (fault := connection_problem(PeerState(row.state), row.reason)) is not None:
            finding = replace(finding, severity=fault.severity, code=fault.code)
        if all(_connects_again(here, link, name, each) for name, each in lost.items()):
            problem = CheckProblem.PeerReconnecting(link.object, "", link.peer, link.address, finding.fix)
            finding = replace(problem, reason=reason, since=row.since, works=works)
        yield finding
        return
    row = next(iter(rows.values()))
    if row.state == "self":
        yield note(Level.INFO, f"{link.key} leads back to this cluster", link.object)
        return
    syncing = any(each.state == "syncing" for each in rows.values())
    yield note(
        Level.UNKNOWN if syncing else Level.OK,
        f"Connected to {link.peer} via {link.address}",
        link.object,
        reason="its services are still being read" if syncing else "",
        since=row.since,
        details=(f"{row.services} services, last heartbeat {row.last_heartbeat}",),
    )
    refused = {name: reason for each in rows.values() for name, reason in each.refused.items()}
    if refused:
        name, reason = next(iter(refused.items()))
        problem = CheckProblem.ImportsRefused(link.object, "", len(refused), link.peer)
        yield replace(problem, reason=f"{name}: {reason}", works="all others")


def _connects_again(here: ClusterFacts, link: Link, replica: str, row: PeerRow) -> bool:
    """Whether a peerd has just lost its connection but can reconnect, for example during a peer's upgrade."""
    dials = next(each.dials(link, CONTROL_PLANE) for each in here.replicas if each.name == replica)
    return (
        row.state == "connecting"
        and here.now - seconds_of(row.since) < _CONNECT_SECONDS
        and any(not dial.failed for dial in dials)
    )


def _by_conditions(here: ClusterFacts, mesh: Mesh, link: Link) -> Diagnostic:
    """Judge a link by its Gateway's status, when peerd's debug pages cannot be read."""
    by_type = conditions(link.tree)
    connected, synced = by_type.get(CONNECTED), by_type.get(SUCCEEDED) or {}
    if connected is None:
        return note(
            Level.UNKNOWN,
            f"the status of {link.key} does not say whether {link.peer} is connected",
            link.object,
            reason=(by_type.get(ACCEPTED) or {}).get("message", ""),
            fix=here.describe(link.tree),
        )
    if connected["status"] == "True":
        # If peerd has stopped, the status still says "connected", because nothing updates it.
        problems = (each.problems["peers"] for each in here.replicas if "peers" in each.problems)
        return note(
            Level.UNKNOWN,
            f"Connected to {link.peer} via {link.address} according to a status that may be outdated",
            link.object,
            reason=next(problems, here.unknown.get("peerd", "no peerd reports this link")),
            since=connected["lastTransitionTime"],
        )
    works = "imported services stay" if synced.get("status") == "True" else ""
    return _disconnected(here, mesh, link, connected["message"], connected["lastTransitionTime"], works=works)


def _disconnected(
    here: ClusterFacts, mesh: Mesh, link: Link, reason: str, since: str, *, works: str = ""
) -> Diagnostic:
    fix = fix_of_link(here, mesh, link)
    problem = CheckProblem.PeerDisconnected(link.object, "", link.peer, link.address, fix)
    return replace(problem, reason=reason, since=since, works=works)


def _kept(here: ClusterFacts, link: Link, row: PeerRow) -> str:
    if not row.services:
        return ""
    text = f"the {row.services} services of {link.peer} are kept"
    meta = BareMetadata(annotations=link.tree["metadata"].get("annotations") or {})
    after = EXPIRE_AFTER.read(meta)
    end = seconds_of(row.last_heartbeat) + after if after and row.last_heartbeat else 0.0
    longer = "" if EXPIRE_AFTER.text(meta) or row.state == "refused" else ", and then while it answers probes"
    return f"{text} until {moment(end, here.now)}{longer}" if end else text


def _one_way(here: ClusterFacts, mesh: Mesh) -> Iterator[Diagnostic]:
    """Report the clusters that link to this one without a link back.

    A one-way link to this cluster is valid. Warn only if the other cluster shares services.
    """
    linked = {link.cluster for link in here.links}
    for other in mesh.clusters:
        if other is here or other.problem or other.name in linked or other.name == here.name:
            continue
        try:
            back = [link for link in other.links if link.cluster == here.name]
            names = [key_of(tree) for tree in exported(other)]
        except UnknownError:
            continue
        if back and names:
            fix = link_command(here, other)
            problem = CheckProblem.LinkIsOneWay(back[0].object, "", other.name, here.name, fix)
            reason = f"{here.name} cannot call what {other.name} shares: {some(names)}"
            is_refused = awaits_link_back(problem_of(back[0].tree))
            yield replace(
                problem, reason=reason, works="" if is_refused else f"calls from {other.name} to {here.name}"
            )


def drift(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    here.page(PEERS)  # without an answer, nothing is known
    outdated = {each.object: each for each in here.diagnostics if each.code == LinkProblem.LinkOutdated.code}
    findings = []
    for link in here.links:
        if problem := outdated.get(link.object):
            text, fix = f"the link to {link.peer} is out of date", relink(here, mesh, link)
            findings.append(replace(finding_of(problem), message=text, reason=problem.message, fix=fix))
    yield line_of(findings, "links use the current addresses of the gateways")


control = partial(dial_findings, plane=CONTROL_PLANE)
data = partial(dial_findings, plane=DATA_PLANE)


def other_clusters(here: ClusterFacts, mesh: Mesh) -> Iterator[Line]:
    """Check that the clusters outside the given contexts have no broken links."""
    pages = here.pages(MESH)
    if not pages:
        yield only(Level.INFO, "this peerd shows no other clusters")
        return
    # Each replica has its own connections. A cluster counts as connected if any replica is connected to it.
    heard_last = sorted((row for page in pages for row in page), key=lambda row: row.heard)
    rows = {row.cluster: row for row in heard_last}
    findings = [
        _member(row)
        for name, row in sorted(rows.items())
        # Skip the clusters that appear elsewhere in the report.
        if name != here.name and mesh.find(name) is None and (row.shown or row.known_by)
    ]
    if not findings:
        yield only(Level.INFO, "no cluster outside this report shares its view")
        return
    yield line_of(findings, "all other clusters are linked", listed=True)


def _member(row: MeshRow) -> Diagnostic:
    name = row.cluster
    if row.known_by:
        return note(Level.INFO, f"{name} is linked to {row.known_by}, not to this cluster")
    if not row.heard:
        return note(Level.UNKNOWN, f"{name}: unknown since {row.unknown_since or 'the start'}")
    broken = row.broken
    if not broken:
        return note(Level.OK, f"{name}: linked to {len(row.live) + row.more} clusters")
    first = broken[0]
    problem = CheckProblem.PeerHasBrokenLinks.of(name, len(broken), first.cluster, first.state)
    return replace(problem, reason=first.reason, since=first.since)
