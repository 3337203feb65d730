"""Tells `peerd check` whether clusters without peerd can join, by trying the plan of `peerd join`."""

import shlex
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.model import forms
from peerd.model.diagnostic import Level
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.facts import Mesh
from peerd.operate.check.findings import Finding, found
from peerd.operate.check.istio_releases import image_of
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError
from peerd.operate.errors import NotDoneError, explain
from peerd.operate.join import checks, istiod
from peerd.operate.join.ingresses import unlabelled_ingresses
from peerd.operate.join.later_objects import BALANCER_QUOTA
from peerd.operate.join.plans import plan_join
from peerd.operate.join.site import Options, Site, read_site
from peerd.operate.plan.executor import dry_run

_ERRORS = (NotDoneError, ApiError, ApiUnreachableError, PageError)


async def with_join(mesh: Mesh, clusters: Sequence[Cluster], kubeconfig: str) -> Mesh:
    """Add what `join` would say, if one of the clusters awaits it. Nothing is written."""
    if not any(here.awaits_join for here in mesh.clusters):
        return mesh
    sites, problems = [], []
    for cluster, here in zip(clusters, mesh.clusters, strict=True):
        if here.problem:
            continue
        try:
            site = await read_site(cluster, Options(lambda _: None, kubeconfig, set_flags=True))
        except _ERRORS as error:
            problems.append(explain(error))
            continue
        if here.awaits_join:  # a plan needs an image, so use istiod's, which this cluster already allows
            site.options = replace(site.options, image=image_of(site.istio.istiods[0]))
        sites.append(site)
    names = _give_names(sites)
    findings: list[Finding] = []
    try:
        findings += await _try_plan(sites, problems) if sites else ()
    except _ERRORS as error:
        problems.append(f"{explain(error)}; the checks after this one did not run")
    words = [word for context, name in names.items() for word in ("--name", f"{context}={name}")]
    if contexts := _without_balancers(sites, problems):
        findings.append(Finding(Level.INFO, f"{contexts}: a quota allows no load balancer for the gateway"))
        words += "--node-ports", contexts
    command = f"{mesh.join_command} {shlex.join(words)}".rstrip()
    verdict = [*map(_refusal, problems)] or [Finding(Level.INFO, f"next: {command}")]
    installed = (finding for site in sites for finding in _installed(site))
    return replace(mesh, joining=(*installed, *findings, *verdict))


async def _try_plan(sites: Sequence[Site], problems: list[str]) -> list[Finding]:
    """Add the refusals to *problems*, and return the lesser findings."""
    plan = await plan_join(sites)
    problems += plan.problems
    problems += await dry_run(plan.steps)
    stand_ins = {site.options.image for site in sites} - {""}
    notes = (note for note in plan.notes if not any(f"{image} has the tag" in note for image in stand_ins))
    return [Finding(Level.INFO, _one_line(note)) for note in dict.fromkeys(notes)] + [
        found(problem, reason=f"it runs in {site}")
        for site in sites
        if not site.peerd
        for problem in await unlabelled_ingresses(site)
    ]


def _without_balancers(sites: Sequence[Site], problems: list[str]) -> str:
    """Remove the quota errors that --node-ports would avoid from *problems*. Return their contexts."""
    refusals = [problem for problem in problems if BALANCER_QUOTA in problem]
    problems[:] = (problem for problem in problems if BALANCER_QUOTA not in problem)
    return ",".join(
        str(site) for site in sites if any(each.startswith(f"{site.cluster}: ") for each in refusals)
    )


def _give_names(sites: Sequence[Site]) -> dict[str, str]:
    """Choose a name wherever `join` would ask for one, and return these by context."""
    wanted = {site: checks.default_name(site, sites) for site in sites}
    names: dict[str, str] = {}
    for site, name in wanted.items():
        if not site.peerd and not forms.fits(forms.NETWORK, f"{name}-net"):
            names[str(site)] = checks.name_from(str(site), [*wanted.values(), *names.values()])
            site.options = replace(site.options, names=names)
    return names


def _installed(site: Site) -> Iterator[Finding]:
    first, *more = checks.findings(site)
    yield Finding(Level.OK, f"{site}: {first}", details=tuple(more))
    flags, obstacle = istiod.wrong_flags(site, site.istio.istiods[0])
    if flags and not obstacle:
        yield Finding(Level.INFO, f"{site}: istiod needs {', '.join(flags)}; --set-istiod-flags sets that")


def _refusal(problem: str) -> Finding:
    return found(CheckProblem.CannotJoin.of(_one_line(problem)))


def _one_line(text: str) -> str:
    return " ".join(text.split())
