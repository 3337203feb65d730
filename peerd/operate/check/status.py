"""The report on one screen, for `peerd status`: the calls, the peers, the worst problems, and a verdict."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.keys import DRAINING_WEIGHT
from peerd.model.printable import columns, some
from peerd.model.problems.checks import CheckProblem
from peerd.model.record import Record
from peerd.model.routing import PathQuality
from peerd.operate.check.calls import worst_first
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.conditions_only import is_asked, is_down, why_conditions_may_be_stale, why_not_asked
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.report import Report, Section, merged, total
from peerd.operate.check.services import shared_count
from peerd.operate.clusters import peerd_command
from peerd.operate.control_plane import emergency_stop
from peerd.operate.errors import FINDINGS, NOT_ASKED
from peerd.operate.links import Link, problem_of
from peerd.operate.overview import BASICS
from peerd.operate.times import age, moment, seconds_of
from peerd.operate.trees import annotation, conditions
from peerd.status.conditions import ACCEPTED, CONNECTED, DATA_PLANE
from peerd.status.gateway_conditions import drained_in
from peerd.status.shared_services import VERDICTS

_MOST_PEERS, _MOST_PROBLEMS, _MOST_COMMANDS, _VERSION_WIDTH = 8, 5, 3, 30
_COLUMNS = ("PEER", "HEALTH", "LINK", "SERVICES", "VERSION", "RTT", "LOSS")
_SENTENCES = {
    0: "The mesh is well",
    FINDINGS: "The mesh is not well",
    NOT_ASKED: "The mesh's state is not known",
}
_ONLY_PEERD_KNOWS = (
    "new connections to peers, istiod's flags and mirrors, certificates, peerd's rights, differences between"
    " policies, and the problems of other objects than Services and links"
)
_CALLS = "calls"
_FIRST_STEPS = ("peers", "services")
"""The checks whose hints lead to the first call."""


class PeerStatus(Record, frozen=True, rename="camel"):
    """One link, for the table and for docs/reference/json.md."""

    name: str
    health: str
    drained_percent: int
    link: str
    services: int | None
    peerd_version: str
    path: PathQuality | None


def exit_code(mesh: Mesh, report: Report) -> int:
    """Return that of `check`, but never call a mesh well about which nothing current is known."""
    return report.exit_code or (NOT_ASKED if any(map(why_unknown, mesh.clusters)) else 0)


def screen(mesh: Mesh, report: Report, access: Sequence[str] = ()) -> Iterator[str]:
    """Yield the lines to print. *access* has the options with which a further command reaches the mesh."""
    code, shown = exit_code(mesh, report), merged(report, only_problems=True)
    of_calls = sorted(_problems(shown, {_CALLS}), key=lambda problem: worst_first(problem[1]))
    problems = _problems(shown, IDS)
    yield from _listed(of_calls, report.now)
    for here, section in zip(mesh.clusters, report.sections, strict=False):
        yield _heading(here)
        if not (here.problem or here.awaits_join or is_asked(here)) and (why := why_unknown(here)):
            yield f"  Its conditions give no verdict: {why}"
        if is_down(here) and not here.awaits_join:
            yield f"  No call fails over; {emergency_stop(here.objects.get('peerd deployments', ()))}"
        with suppress(UnknownError):
            yield from _table(peers(here, mesh, section))
    yield ""
    yield from _listed(_problems(shown, set(IDS) - {_CALLS}))
    verdict = "The mesh works, but needs a look" if problems and not code else _SENTENCES[code]
    if not code and any(finding.code == CheckProblem.CallsHaveNoEndpoint.code for _, finding in of_calls):
        verdict = "Some names have no endpoint"
    unasked = [here for here in mesh.clusters if not is_asked(here) and not why_unknown(here)]
    yield f"{verdict}: {total(shown, with_unknown=not unasked)}."
    if unasked:
        yield from _not_checked(unasked)
    if not code and (steps := next(_first_steps(report), None)):
        yield f"But {steps[0].message}."
        yield from _some_commands("Next: ", list(dict.fromkeys(step.fix for step in steps)))
    if code or problems or report.count(Level.UNKNOWN):
        yield f"Details: {peerd_command('check', (here.context for here in mesh.clusters), *access)}"


def _listed(problems: Sequence[tuple[str, Diagnostic]], now: float | None = None) -> Iterator[str]:
    """Yield the first *problems*. With the time *now*, also say since when each has lasted."""
    for place, finding in problems[:_MOST_PROBLEMS]:
        began = seconds_of(finding.since)
        yield f"{finding.severity.name} {place}: " + "; ".join(
            filter(None, (finding.message, finding.reason))
        )
        if began and now is not None:
            works = finding.works and f"; still works: {finding.works}"
            yield f"  since {moment(began, now)} ({age(now - began)}){works}"
        yield from _some_commands("  fix: ", finding.fixes)
    if len(problems) > _MOST_PROBLEMS:
        yield f"and {len(problems) - _MOST_PROBLEMS} more"
    if problems:
        yield ""


def _some_commands(prefix: str, commands: Sequence[str]) -> Iterator[str]:
    yield from (prefix + command for command in commands[:_MOST_COMMANDS])
    if len(commands) > _MOST_COMMANDS:
        yield f"{' ' * len(prefix)}and the same in {len(commands) - _MOST_COMMANDS} more"


def _not_checked(clusters: Sequence[ClusterFacts]) -> Iterator[str]:
    """Say what a verdict from conditions leaves out."""
    names = some([here.name for here in clusters])
    yield f"This rests on the conditions that peerd wrote in {names}, because it could not be asked:"
    yield f"  {why_not_asked(clusters[0])}"
    yield f"Not checked there: {_ONLY_PEERD_KNOWS}."
    if unread := sorted({query for here in clusters for query in here.unknown} - {"peerd"}):
        yield f"Not read: {', '.join(unread)}."


def why_unknown(here: ClusterFacts) -> str:
    """Return why neither peerd nor its conditions tell the cluster's links and problems, or ""."""
    if here.problem or is_asked(here):
        return here.problem
    try:
        here.items("services")
        links = here.links
    except UnknownError as error:
        return str(error)
    if stale := why_conditions_may_be_stale(here):
        return f"they may be out of date, because {stale}"
    unsettled = (link for link in links if link.cluster != here.name and _is_unsettled(link))
    return next((f"for the link to {link.peer}, {problem_of(link.tree)}" for link in unsettled), "")


def _is_unsettled(link: Link) -> bool:
    """Return whether the link's conditions say neither that it works nor that it fails."""
    by_type = conditions(link.tree)
    fails = any(by_type.get(kind, {}).get("status") == "False" for kind in (ACCEPTED, CONNECTED, DATA_PLANE))
    return not fails and bool(problem_of(link.tree))


def _heading(here: ClusterFacts) -> str:
    if here.awaits_join:
        return f"{here.name}: runs Istio, and has not joined"
    if why_unknown(here):
        return f"{here.name}: {here.problem or why_not_asked(here)}"
    facts = [f"peerd {own_version(here)} in mode {here.mode}" if is_asked(here) else "peerd runs"]
    with suppress(UnknownError):
        facts.append(f"shared Services: {shared_count(here)}")
    with suppress(UnknownError):
        weights = {annotation(tree, DRAINING_WEIGHT.name) for tree in here.gateways} - {"", "0"}
        facts += (f"drained with the weight {weight}" for weight in sorted(weights))
    return f"{here.name}: {'; '.join(facts)}"


def peers(here: ClusterFacts, mesh: Mesh, section: Section) -> list[PeerStatus]:
    """Return the links of a cluster, the worst first; raises UnknownError."""
    by_conditions = not is_asked(here) and not why_unknown(here)
    worst = {link.object: Level.OK for link in here.links}
    for finding in (finding for result in section.results for finding in result.line.findings):
        if finding.object in worst and not (by_conditions and finding.severity is Level.UNKNOWN):
            worst[finding.object] = max(worst[finding.object], finding.severity)
    return [
        PeerStatus(
            name=link.peer,
            health=VERDICTS.get(worst[link.object], "ok"),
            drained_percent=_drained(link),
            link=_written_state(link) if by_conditions else _state(link),
            services=max((row.services for row in link.rows.values()), default=None),
            peerd_version=_peer_version(link, mesh),
            path=_worst_path(link),
        )
        for link in sorted(here.links, key=lambda to: (worst[to.object], bool(_drained(to))), reverse=True)
    ]


def _table(links: Sequence[PeerStatus]) -> Iterator[str]:
    rows = [
        (
            each.name,
            _health(each),
            each.link or "-",
            "-" if each.services is None else str(each.services),
            each.peerd_version,
            *(each.path.texts if each.path else ("-", "-")),
        )
        for each in links[:_MOST_PEERS]
    ]
    if rows:
        yield from (f"  {line}" for line in columns([_COLUMNS, *rows], 3))
    if rest := links[_MOST_PEERS:]:
        yield f"  and {len(rest)} more, with version {some(sorted({each.peerd_version for each in rest}))}"


def _health(peer: PeerStatus) -> str:
    health = {"ok": "", "unknown": "not known"}.get(peer.health, peer.health)
    drain = {0: "", 100: "drained"}.get(peer.drained_percent, f"drained {peer.drained_percent} %")
    return ", ".join(filter(None, (health, drain))) or "ok"


def _drained(link: Link) -> int:
    """Return the percentage by which a peer is drained. Without peerd's answer, only a condition tells."""
    written = drained_in(conditions(link.tree).get(CONNECTED, {}).get("message", ""))
    return max((row.draining for row in link.rows.values()), default=written)


def _worst_path(link: Link) -> PathQuality | None:
    """Return the round trip and the loss, as the replica with the worst path measures them."""
    measured = [row.quality for row in link.rows.values() if row.quality]
    return max(measured, key=lambda path: (path.loss, path.round_trip), default=None)


def _state(link: Link) -> str:
    return ", ".join(sorted({row.state for row in link.rows.values()}))


def _written_state(link: Link) -> str:
    return str(conditions(link.tree).get(CONNECTED, {}).get("reason") or "").lower()


def _peer_version(link: Link, mesh: Mesh) -> str:
    """Return what the peer has told. If the link has never worked, ask the peer's context."""
    told = {row.version for row in link.rows.values()} - {""}
    peer = None if told else mesh.find(link.cluster)
    return own_version(peer) if peer else _versions(told)


def own_version(here: ClusterFacts) -> str:
    try:
        return _versions({page.version for page in here.pages(BASICS)})
    except UnknownError:
        return _versions(set())


def _versions(told: set[str]) -> str:
    return " and ".join(version[:_VERSION_WIDTH] for version in sorted(told)) or "unknown"


def _problems(report: Report, checks: Collection[str]) -> list[tuple[str, Diagnostic]]:
    """Return the errors, and then the warnings, each with its place. The checks' order puts causes first."""
    order = {check: position for position, check in enumerate(IDS)}
    results = [(section, result) for section in report.sections for result in section.results]
    problems = [
        (f"{section.name} {result.line.part}".rstrip(), finding)
        for section, result in sorted(results, key=lambda each: order[each[1].check.id])
        for finding in result.line.findings
        if finding.severity >= Level.WARNING and result.check.id in checks
    ]
    return sorted(problems, key=lambda problem: problem[1].severity, reverse=True)


def _first_steps(report: Report) -> Iterator[list[Diagnostic]]:
    """Yield the hints that all clusters get, one for each cluster: to link, and to share a Service."""
    for check in _FIRST_STEPS:
        lines = [
            result.line
            for section in report.sections
            for result in section.results
            if result.check.id == check
        ]
        if lines and all(line.level is Level.INFO and line.findings[0].fix for line in lines):
            yield [line.findings[0] for line in lines]
