"""Checks that a global service has the same policies and waypoint in all its clusters."""

import shlex
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.differences import AppliedPolicy, Aspect, Difference, Gap
from peerd.model.keys import MAY_DIFFER
from peerd.model.printable import some
from peerd.model.problems.checks import CheckProblem
from peerd.model.record import Record
from peerd.operate.check.facts import Mesh, UnknownError
from peerd.operate.check.findings import Line, line_of
from peerd.operate.pages import Page

_GAPS = {
    Gap.SILENT: (Level.UNKNOWN, "if {cluster} is connected, upgrade its peerd or remove share-view: off"),
    Gap.STALE: (Level.UNKNOWN, "the check `control` says which step of a connection fails"),
    Gap.TOO_MANY: (Level.UNKNOWN, "select Pods by the same labels in policies and Services"),
    Gap.NO_PODS: (Level.INFO, "run this check in a cluster that has Pods of the service"),
    Gap.ONLY_CALLS: (Level.INFO, ""),
    Gap.MEANT: (Level.INFO, ""),
}
_IN_PART = frozenset({Gap.TOO_MANY, Gap.NO_PODS, Gap.MEANT})
_NAMED = 5  # the maximum number of policies in a finding's command; its details have all
_WAYPOINTS = r"--output=custom-columns=KIND:.kind,WAYPOINT:.metadata.labels.istio\.io/use-waypoint"
_SPECS = r'--output=jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.spec}{"\n"}{end}'


class _Service(Record, frozen=True):
    service: str
    host: str
    differences: tuple[Difference, ...]
    policies: tuple[AppliedPolicy, ...] | None  # None: the cluster only imports the service


class _Gap(Record, frozen=True):
    cluster: str
    reason: Gap
    count: int
    first: tuple[str, ...]


class _Page(Record, frozen=True, rename="camel"):
    compared: int
    services: tuple[_Service, ...]
    more: int
    not_compared: tuple[_Gap, ...]


def differences(mesh: Mesh) -> Iterator[Line]:
    """Each cluster compares itself with its peers. What several clusters see is reported once."""
    pages: dict[str, _Page] = {}
    findings: list[Diagnostic] = []
    for here in mesh.clusters:
        try:
            pages[here.name] = here.page(Page("differences", _Page))
        except UnknownError as error:
            findings.append(note(Level.UNKNOWN, f"not compared from {here.name}: {error}"))
    views: dict[str, dict[str, _Service]] = {}
    for cluster, page in pages.items():
        for each in page.services:
            views.setdefault(each.host, {})[cluster] = each
    findings += [_differing(mesh, each) for _, each in sorted(views.items())]
    if more := max((page.more for page in pages.values()), default=0):
        kind, text = CheckProblem.PoliciesDiffer, f"{more:,} more services differ"
        findings.append(note(kind.severity, text, fix="mend the others first", code=kind.code))
    gaps = sorted((gap for page in pages.values() for gap in page.not_compared), key=lambda gap: gap.count)
    findings += [
        _not_compared(gap) for _, gap in sorted({(each.cluster, each.reason): each for each in gaps}.items())
    ]
    fine = "no difference in the policies and waypoints of global services"
    if not any(page.compared for page in pages.values()):
        fine = "no global service has several clusters to compare"
    elif gaps:
        fine += "; some are not compared (see --verbose)"
    yield line_of(findings, fine)


def _not_compared(gap: _Gap) -> Diagnostic:
    level, fix = _GAPS[gap.reason]
    return note(
        level,
        f"not compared{' in full' * (gap.reason in _IN_PART)}: {some(gap.first, gap.count)} in {gap.cluster}",
        reason=f"{gap.cluster} {gap.reason.text}",
        fix=fix.format(cluster=gap.cluster),
    )


def _differing(mesh: Mesh, views: Mapping[str, _Service]) -> Diagnostic:
    """Report how the policies of a service differ.

    *views* has what each cluster says about one service. The view with the most clusters counts.
    """
    seen = sorted((each for view in views.values() for each in view.differences), key=_size)
    widest = {each.aspect: each for each in seen}
    differing = [widest[aspect] for aspect in Aspect if aspect in widest]
    service = next(iter(views.values())).service
    policies = {cluster: view.policies for cluster, view in views.items() if view.policies is not None}
    notes: list[str] = []
    commands: list[str] = []
    for each in differing:
        # One cluster of each group is enough. A cluster that we can read is better than any other.
        sides = [
            min(group, key=lambda name: (name not in policies, not mesh.find(name))) for group in each.groups
        ]
        known = {side: policies[side] for side in sides if side in policies}
        odd = _odd_policies(each.aspect, known) if len(known) > 1 else {}
        notes += [f"{side} has {some(names)}" for side, names in odd.items() if names]
        if named := sorted({name for names in odd.values() for name in names}):
            commands += _policy_commands(mesh, list(known)[:2], named)
        else:
            commands.append(_command(mesh, sides, each.aspect, service))
    what, consent = "; ".join(map(str, differing)), f"{MAY_DIFFER}={_words(differing)}"
    command = "; ".join(dict.fromkeys(commands))
    return replace(
        CheckProblem.PoliciesDiffer(f"Service/{service}", "", service, what, consent, command),
        reason=f"policies without an equal: {'; '.join(dict.fromkeys(notes))}" if notes else "",
        works="calls, but a caller may be admitted in one cluster and refused in another",
        details=tuple(
            f"{cluster} applies {', '.join(dict.fromkeys(each.object for each in own))}"
            for cluster, own in policies.items()
            if own
        ),
    )


def _size(difference: Difference) -> int:
    return sum(map(len, difference.groups))


def _words(differing: Sequence[Difference]) -> str:
    return ",".join(dict.fromkeys(each.aspect.removeprefix("waypoint-") for each in differing))


def _odd_policies(aspect: Aspect, policies: Mapping[str, Sequence[AppliedPolicy]]) -> dict[str, list[str]]:
    """Return each cluster's policies for which another cluster has none with the same meaning."""
    own = {
        cluster: [each for each in listed if each.aspect is aspect] for cluster, listed in policies.items()
    }
    results = []
    for reading in range(2):
        everywhere = set.intersection(
            *({each.digests[reading] for each in listed} for listed in own.values())
        )
        results.append(
            {
                cluster: sorted({each.object for each in listed if each.digests[reading] not in everywhere})
                for cluster, listed in own.items()
            }
        )
    return min(results, key=lambda odd: sum(map(len, odd.values())))


def _policy_commands(mesh: Mesh, sides: Sequence[str], objects: Sequence[str]) -> Iterator[str]:
    by_namespace: dict[str, list[str]] = {}
    for each in objects[:_NAMED]:
        kind, namespace, name = each.split("/")
        by_namespace.setdefault(namespace, []).append(f"{kind.lower()}.security.istio.io/{name}")
    for namespace, names in by_namespace.items():
        yield _diff(mesh, sides, *names, "--namespace", namespace, "--ignore-not-found", "--output=yaml")


def _command(mesh: Mesh, sides: Sequence[str], aspect: Aspect, service: str) -> str:
    """Return the command for a difference whose policies are not known."""
    namespace, _, name = service.partition("/")
    if aspect is Aspect.WAYPOINT:
        objects = f"namespace/{namespace}", f"service/{name}", f"serviceentry/{name}"
        return _diff(mesh, sides, *objects, "--namespace", namespace, "--ignore-not-found", _WAYPOINTS)
    if not all(map(mesh.find, sides)):
        contexts = ",".join(_context(mesh, side) for side in sides)
        return f"peerd check --only differences --contexts {shlex.quote(contexts)}"
    kind = "peerauthentications" if aspect is Aspect.AUTHENTICATION else "authorizationpolicies"
    return _diff(mesh, sides[:2], f"{kind}.security.istio.io", "--all-namespaces", _SPECS)


def _diff(mesh: Mesh, sides: Sequence[str], *words: str) -> str:
    commands = (shlex.join(("kubectl", "--context", _context(mesh, side), "get", *words)) for side in sides)
    return f"diff {' '.join(f'<({command})' for command in commands)}"


def _context(mesh: Mesh, cluster: str) -> str:
    """Return the context to name in a command for *cluster*.

    The context of a cluster that was not named is unknown. It is often the cluster's id.
    """
    facts = mesh.find(cluster)
    return cluster if facts is None else facts.context
