"""Tells `peerd check` whether clusters without peerd can join, by trying the plan of `peerd join`."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from peerd.model import forms
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.problems.checks import CheckProblem
from peerd.operate.check.facts import Mesh
from peerd.operate.check.istio_releases import image_of
from peerd.operate.clusters import Cluster, access_options
from peerd.operate.errors import CLUSTER_ERRORS, with_context
from peerd.operate.join import checks, istiod
from peerd.operate.join.ingresses import unlabelled_ingresses
from peerd.operate.join.later_objects import BALANCER_QUOTA
from peerd.operate.join.plans import plan_join
from peerd.operate.join.site import Options, Site, read_site
from peerd.operate.plan.executor import dry_run
from peerd.operate.plan.steps import once


async def with_join(mesh: Mesh, clusters: Sequence[Cluster], options: Options, values_file: str = "") -> Mesh:
    """Add what `join` would say with these *options*, if a cluster awaits it. Nothing is written."""
    if not any(here.awaits_join for here in mesh.clusters):
        return mesh
    sites, problems = [], []
    for cluster, here in zip(clusters, mesh.clusters, strict=True):
        if here.problem:
            continue
        try:
            site = await read_site(cluster, options)
        except CLUSTER_ERRORS as error:
            problems.append(with_context(error))
            continue
        if here.awaits_join and not options.image:  # a plan needs one, and the cluster allows istiod's
            site.options = replace(
                site.options, image=image_of(site.istio.istiods[0]), image_is_stand_in=True
            )
        sites.append(site)
    names = _give_names(sites)
    notes = [text for site in sites for text in _needed_flags(site)]
    findings: list[Diagnostic] = []
    try:
        findings += await _try_plan(sites, problems, notes) if sites else ()
    except CLUSTER_ERRORS as error:
        problems.append(f"{with_context(error)}; the checks after this one did not run")
    words = [word for context, name in names.items() for word in ("--name", f"{context}={name}")]
    if contexts := _without_balancers(sites, problems):
        findings.append(note(Level.INFO, f"{contexts}: a quota allows no load balancer for the gateway"))
        words += "--node-ports", contexts
    words += ("--values", values_file) if values_file else ()
    command = mesh.join_command(*words, *access_options(options.kubeconfig, clusters[0]), image=options.image)
    refusals = [_refusal(problem) for problem in once(problems, mesh.contexts, "context ")]
    remarks = map(_remark, once(notes, mesh.contexts))
    verdict = refusals or [note(Level.INFO, f"next: {command}")]
    return replace(mesh, joining=(*map(_installed, sites), *remarks, *findings, *verdict))


async def _try_plan(sites: Sequence[Site], problems: list[str], notes: list[str]) -> list[Diagnostic]:
    """Add to *problems* and *notes* what the plan has, and return the warnings about ingress gateways."""
    plan = await plan_join(sites)
    notes += plan.notes
    problems += plan.problems
    problems += await dry_run(plan.steps)
    return [
        replace(problem, reason=f"it runs in {site}")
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


def _installed(site: Site) -> Diagnostic:
    first, *more = checks.findings(site)
    return note(Level.OK, f"{site}: {first}", details=tuple(more))


def _needed_flags(site: Site) -> Iterator[str]:
    flags, obstacle = istiod.wrong_flags(site, site.istio.istiods[0])
    if flags and not obstacle:
        yield f"{site}: istiod needs {', '.join(flags)}; `peerd join` sets that"


def _remark(remark: str) -> Diagnostic:
    text, values = _split(remark)
    return note(Level.INFO, text, manifest=values)


def _refusal(problem: str) -> Diagnostic:
    text, values = _split(problem)
    return replace(CheckProblem.CannotJoin.of(text), manifest=values)


def _split(text: str) -> tuple[str, str]:
    """Return *text* as one line, and the values of istiod at its end, whose line breaks must stay."""
    sentence, *values = istiod.BEFORE_VALUES.split(text, maxsplit=1)
    return " ".join(sentence.split()), "".join(values)
