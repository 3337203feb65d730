"""`peerd install`."""

import asyncio
import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import IO, NoReturn

import click

from peerd.cli.contexts import Session, context_option, kubeconfig_option
from peerd.cli.parameters import InputFile, choice, wait_option
from peerd.cli.plans import JSON, Dialogue, DryRun, dry_run_option, exit_code_option
from peerd.cli.questions import ask_first
from peerd.cli.terminal import fail, say
from peerd.kube.kubeconfig import CredentialsError
from peerd.model.versions import dotted
from peerd.operate.clusters import current_context, has_context
from peerd.operate.errors import FINDINGS, NotDoneError
from peerd.operate.install import fit, script
from peerd.operate.install.callers import check_callers
from peerd.operate.install.gitops import gitops
from peerd.operate.install.install_file import InstallFile, InvalidInstallFileError, read_install_file
from peerd.operate.install.pending import pending_steps
from peerd.operate.install.preflight import Preflight
from peerd.operate.install.releases import releases
from peerd.operate.join.gateways import check_install
from peerd.operate.join.site import Plan
from peerd.operate.plan import executor
from peerd.operate.plan.tools import Tools

_AGAIN = "Fix this, and run the command again."
_EXAMPLES = """\b
Examples:
  peerd install east.yaml --context east
  peerd install east.yaml --context east --dry-run --exit-code
  peerd install east.yaml --generate > east.sh
"""


@click.command(epilog=_EXAMPLES)
@click.argument("description", type=InputFile("rb"))
@kubeconfig_option
@context_option
@click.option(
    "--mode",
    type=choice("standalone", "addon"),
    show_default="the mode in the install file, or standalone",
    help="Whether peerd runs alone or with an istiod. In mode addon, istiod is installed too.",
)
@wait_option(
    default="5m", help="How long to wait for the control plane, and then for the rest; 0: not at all."
)
@click.option(
    "--force",
    is_flag=True,
    help="Give a running cluster another network or trust domain, or cut it off from other trust domains.",
)
@dry_run_option
@exit_code_option
@click.option("--generate", is_flag=True, help="Print the commands, and run nothing.")
@click.option(
    "-o",
    "--output",
    type=choice("flux", "argocd", JSON),
    help="With --generate: print the objects of Flux or Argo CD instead of commands. With --dry-run: json.",
)
def install(
    *,
    description: IO[bytes],
    kubeconfig: str,
    context: str,
    mode: str | None,
    patience: float,
    force: bool,
    dry_run: bool,
    exit_code: bool,
    generate: bool,
    output: str | None,
) -> None:
    """Install or upgrade the whole mesh of one cluster from an install file.

    If the cluster runs Istio already, use `peerd join` instead.

    The command runs kubectl and helm. Istio's own charts install Istio's CustomResourceDefinitions, istio-cni
    and ztunnel. peerd's charts install peerd and the east-west gateway. The command first checks that it can
    finish, and at the end waits until everything is ready. Otherwise it names the cause and exits with 1.
    """
    if generate and dry_run:
        fail("--generate: changes nothing anyway; leave out --dry-run")
    preview = DryRun.of(output, dry_run=dry_run, exit_code=exit_code)
    output = None if output == JSON else output
    if output and not generate:
        fail("--output: can be used only with --generate")
    try:
        wanted, warnings = read_install_file(description.read(), mode or "", sees_cluster=not output)
        text = gitops(wanted, output) if output else script.script(wanted, kubeconfig, context, force=force)
    except InvalidInstallFileError as error:
        *others, last = (f"{description.name}: {problem}" for problem in error.problems)
        for problem in others:
            say(f"peerd: error: {problem}", error=True)
        fail(last)
    planned = releases(wanted)
    try:
        doubts = [fit.check_image(fit.image_in({each.name: each.values for each in planned}))]
    except NotDoneError as error:
        _stop(
            [f"{description.name}: peerd.image: {error}"],
            f"Nothing was {'printed' if generate else 'changed'}.",
        )
    try:
        doubts += [fit.check_values(planned)] if generate and wanted.values else []
    except NotDoneError as error:
        _stop([f"{description.name}: values.{error}"], "Nothing was printed.")
    for warning in filter(None, (*warnings, *doubts)):
        say(f"peerd: warning: {description.name}: {warning}", error=True)
    if generate:
        click.echo(text, nl=False)
    elif preview:
        _preview(wanted, Tools(kubeconfig, context), preview, force=force)
    else:
        _carry_out(wanted, Tools(kubeconfig, context), patience, force=force)


def _preview(wanted: InstallFile, tools: Tools, how: DryRun, *, force: bool) -> NoReturn:
    found = _look(wanted, tools, force=force)
    plan, context = Plan(problems=found.problems, notes=found.warnings), tools.context or wanted.cluster
    steps = list(script.steps(found.wanted, tools, waits=False))
    plan.problems = plan.problems or asyncio.run(executor.dry_run(steps))
    try:
        plan.steps = [] if plan.problems else list(pending_steps(steps, context))
    except NotDoneError as error:
        plan.problems.append(str(error))
    session = Session(tools.kubeconfig, ())
    if (dialogue := Dialogue(session, [context])).show(plan, how):
        dialogue.conclude(plan)
    sys.exit(min(session.codes, default=0))


def _look(wanted: InstallFile, tools: Tools, *, force: bool) -> Preflight:
    found = Preflight(wanted, tools)
    found.look(force=force)
    try:
        check_install(found, tools)
    except NotDoneError as error:
        found.problems.append(
            f"the gateways' Services cannot be listed, so their limits are not known: {error}"
        )
    check_callers(found, tools)
    return found


def _carry_out(wanted: InstallFile, tools: Tools, patience: float, *, force: bool) -> None:
    _ask_about_context(wanted, tools)
    say("Checking tools, versions, permissions and charts")
    found = _look(wanted, tools, force=force)
    for warning in found.warnings:
        say(f"peerd: warning: {warning}", error=True)
    steps = list(script.steps(found.wanted, tools, waits=bool(patience)))
    if problems := found.problems or asyncio.run(executor.dry_run(steps)):
        _stop(problems, "Nothing was changed.")
    say(
        f"Installing cluster {wanted.cluster} with Istio {wanted.version},"
        f" Kubernetes {dotted(found.kubernetes)} and helm {dotted(found.helm)}"
    )
    for step in steps:
        say(f"  {step.title}")
        try:
            asyncio.run(executor.carry_out(step, say, patience))
        except NotDoneError as error:
            is_taken = re.search("ownership|conflict", str(error)) and not wanted.takes_ownership
            advice = " To take over objects that others installed, write `onConflict: Force`."
            _stop([str(error)], _AGAIN + (advice if is_taken else ""))
    say(f"Cluster {wanted.cluster} is {'ready' if patience else 'installed'}")
    if wanted.implied.leaves_gateway:
        where = f" --context {shlex.quote(tools.context)}" if tools.context else ""
        say(f"Unless it has an east-west gateway, run `peerd multicluster expose{where}` next")


def _ask_about_context(wanted: InstallFile, tools: Tools) -> None:
    """Warn if the names of the contexts show a mistake. An empty cluster has no name to compare."""
    with suppress(CredentialsError):  # kubectl will say what is wrong
        current = current_context(tools.kubeconfig)
        if not tools.context and current != wanted.cluster and has_context(tools.kubeconfig, wanted.cluster):
            say(
                f"peerd: warning: the current context is {current}, but there is also a context"
                f" {wanted.cluster}; name the right one with --context",
                error=True,
            )
            ask_first(
                [f"Install cluster {wanted.cluster} in context {current}"],
                "none fails, because the command refuses a cluster that has another name",
                instead="--context",
            )


def _stop(problems: Sequence[str], advice: str) -> NoReturn:
    for problem in problems:
        first, *rest = problem.removeprefix("Error: ").splitlines()
        say(f"peerd: error: {first}", error=True)
        for line in filter(None, rest):
            say(f"  {line}", error=True)
    say(advice, error=True)
    sys.exit(FINDINGS)
