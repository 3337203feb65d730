"""`peerd status -o json`. docs/reference/json.md describes each field of these records."""

from collections.abc import Iterator
from contextlib import suppress

from peerd.model.diagnostic import Level
from peerd.model.record import Record
from peerd.operate.check import status
from peerd.operate.check.conditions_only import is_asked, why_not_asked
from peerd.operate.check.facts import ClusterFacts, Mesh, UnknownError
from peerd.operate.check.report import Report, Section
from peerd.operate.check.services import shared_count
from peerd.operate.errors import FINDINGS, NOT_ASKED
from peerd.operate.shared_services import LIVE, NO_SOURCE, WRITTEN


class Problem(Record, frozen=True, rename="camel"):
    """One error or warning. Unlike the screen, the list has it once for each cluster."""

    level: str
    cluster: str
    check: str
    code: str
    message: str
    object: str
    field: str
    since: str
    fix: str


class ClusterStatus(Record, frozen=True, rename="camel"):
    """One context."""

    name: str
    context: str
    source: str
    problem: str
    peerd_version: str
    mode: str
    shared_services: int | None
    peers: list[status.PeerStatus]


class MeshStatus(Record, frozen=True, rename="camel"):
    """The whole output."""

    version: int
    success: bool
    verdict: str
    clusters: list[ClusterStatus]
    problems: list[Problem]


def mesh_status(mesh: Mesh, report: Report) -> MeshStatus:
    code = status.exit_code(mesh, report)
    problems = sorted(_problems(report), key=lambda each: each.level != "error")
    verdict = {FINDINGS: "error", NOT_ASKED: "unknown"}.get(code, "warning" if problems else "ok")
    clusters = [
        _cluster(here, mesh, part) for here, part in zip(mesh.clusters, report.sections, strict=False)
    ]
    return MeshStatus(1, not code, verdict, clusters, problems)


def _cluster(here: ClusterFacts, mesh: Mesh, section: Section) -> ClusterStatus:
    peers, shared, unknown = [], None, status.why_unknown(here)
    with suppress(UnknownError):
        peers = status.peers(here, mesh, section)
    with suppress(UnknownError):
        shared = None if unknown else shared_count(here)
    if is_asked(here):
        version = status.own_version(here)
        return ClusterStatus(here.name, here.context, LIVE, "", version, here.mode, shared, peers)
    source, problem = NO_SOURCE if unknown else WRITTEN, unknown or why_not_asked(here)
    return ClusterStatus(here.name, here.context, source, problem, "unknown", "unknown", shared, peers)


def _problems(report: Report) -> Iterator[Problem]:
    for section in report.sections:
        for result in section.results:
            for each in result.line.findings:
                if each.severity >= Level.WARNING:
                    yield Problem(
                        level=each.severity.name.lower(),
                        cluster=section.name if section.is_cluster else "",
                        check=result.check.id,
                        code=each.code,
                        message="; ".join(filter(None, (each.message, each.reason))),
                        object=each.object,
                        field=each.field,
                        since=each.since,
                        fix=each.fix,
                    )
