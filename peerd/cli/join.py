"""`peerd join` and `peerd leave`."""

from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import IO, Any

import click
import msgspec

from peerd import __version__
from peerd.cli.contexts import Names, Session, contexts_option, with_session
from peerd.cli.link import approve_root_option, peer_option, read_cards, replace_option
from peerd.cli.manifests import directory_option, show_file
from peerd.cli.parameters import InputFile, Text, choice, wait_option
from peerd.cli.plans import JSON, Dialogue, DryRun, dry_run_option, exit_code_option
from peerd.cli.questions import yes_option
from peerd.cli.terminal import fail, say
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.kubeconfig import CredentialsError
from peerd.model import forms
from peerd.model.config import GLOBAL_NAMES
from peerd.model.documents import UnreadableFileError, read_settings, without_duplicates
from peerd.model.key_values import sha256
from peerd.operate.clusters import Cluster
from peerd.operate.errors import FINDINGS
from peerd.operate.install.install_file import CHARTS
from peerd.operate.join.card_peers import card_peer
from peerd.operate.join.checks import findings, istio_faults
from peerd.operate.join.gateway_exposure import public_addresses
from peerd.operate.join.generated_files import Output, cluster_files
from peerd.operate.join.generating import plan_files
from peerd.operate.join.leaving import FORGET, plan_leave, read_for_leave
from peerd.operate.join.plans import plan_join
from peerd.operate.join.site import Options, Plan, Site, read_site
from peerd.operate.join.values import CONTEXTS, NAMES
from peerd.operate.join.values_files import FORMATS
from peerd.operate.plan import gitops

_IMAGE = f"registry.example.com/peerd:{__version__}"
_JOIN = f"""\b
Examples:
  peerd join --contexts east,west --image {_IMAGE}
  peerd join --contexts east,west --image {_IMAGE} --no-link-joined
  peerd join --context east --peer west.yaml
  peerd join --context east --image {_IMAGE} --generate > east.sh
"""
_LEAVE = """\b
Examples:
  peerd leave --contexts east,west
  peerd leave --context north --peers east,west
  peerd leave --lost north --peers east,west
"""
_NEXT: dict[str | None, str] = {
    None: "run each script",
    "helm": "commit the files, and run the commands above",
    "kustomize": "commit the files, and apply what `kubectl kustomize --enable-helm` makes of each folder",
    **{tool: f"commit each file for {name}" for tool, name in gitops.TOOLS.items()},
}
_COMMON = (
    contexts_option,
    dry_run_option,
    exit_code_option,
    yes_option,
    click.option(
        "--no-restart",
        is_flag=True,
        help="After a change of roots, let the proxies renew their certificates instead of restarting them."
        " By default that takes 13 hours.",
    ),
    wait_option(default="5m", help="How long to wait for each step."),
)


def _common_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in reversed(_COMMON):
        command = option(command)
    return command


@click.command(epilog=_JOIN)
@with_session
@_common_options
@click.option(
    "--image",
    default="",
    type=Text(forms.IMAGE),
    show_default="the installed one",
    help="peerd's image.",
)
@click.option(
    "--set-istiod-flags/--no-set-istiod-flags",
    "set_flags",
    default=None,
    help="Whether the plan sets the flags that peerd needs in istiod's Deployment, as it does by default."
    " Otherwise they are only printed.",
)
@click.option(
    "--name",
    "names",
    multiple=True,
    metavar="CONTEXT=NAME",
    help="The name by which peers know a cluster. By default it is Istio's name for it, or else the context."
    " May be repeated.",
)
@click.option(
    "--values",
    type=InputFile("rb"),
    help="A file with Helm values below the keys peerd and peering, or for one cluster below"
    " contexts.CONTEXT. It replaces the former file. Later runs keep the values, also for new clusters.",
)
@approve_root_option(
    help="With --yes: a root of the plan that the other clusters may trust. May be repeated.",
)
@click.option(
    "--keep-remote-secrets",
    "keep_secrets",
    default=(),
    type=Names(),
    help="The contexts that keep their remote secrets for now.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Remove remote secrets or a gateway even if some callers lose endpoints, and link clusters of"
    " different IP families.",
)
@click.option(
    "--internal-load-balancer/--no-internal-load-balancer",
    "internal",
    default=None,
    help="Give the gateway a private address in a cloud, as a new one gets by default, or a public one"
    " (docs/platform/load-balancers.md).",
)
@click.option(
    "--local-hop/--no-local-hop",
    default=None,
    help="Send calls to other clusters through our own gateway, which retries elsewhere when a cluster dies"
    " (docs/optional/local-hop.md).",
)
@click.option(
    "--global-names",
    type=choice(*GLOBAL_NAMES),
    show_default="as installed or in the other clusters, else asked",
    help="Which shared Services also get a name in mesh.internal. asked: only those with a scope label or a"
    " ServiceExport, so the others cost no object.",
)
@click.option(
    "--node-ports",
    default=(),
    type=Names(),
    help="The contexts that have no load balancers. Peers call their nodes instead.",
)
@click.option(
    "--no-node-ports", default=(), type=Names(), help="The contexts that get a load balancer again."
)
@click.option(
    "--link-joined/--no-link-joined",
    default=None,
    help="Link clusters that have both joined before, but not with each other. By default only a run that"
    " has nothing else to do links them, so an upgrade does not.",
)
@click.option(
    "--downgrade",
    is_flag=True,
    help="Let a cluster go back to an older release in a run that also changes something else.",
)
@click.option(
    "--widen-access",
    is_flag=True,
    help="Let more clients reach a gateway, as after the removal of source ranges. With --yes, no values"
    " can do that otherwise.",
)
@peer_option
@replace_option
@click.option(
    "--generate",
    is_flag=True,
    help="Print peerd's part as a script, list what Istio needs, and change nothing.",
)
@click.option(
    "-o",
    "--output",
    type=choice(*FORMATS, *gitops.TOOLS, JSON),
    help="With --generate: write values for helm or kustomize, or the objects of Flux or Argo CD, instead of"
    " commands. With --dry-run: json.",
)
@click.option(
    "--charts",
    default="",
    type=Text(CHARTS),
    show_default="those in the package",
    help="With --generate: where peerd's charts are, such as oci://registry.example.com/charts.",
)
@click.option(
    "--destination",
    "destinations",
    multiple=True,
    metavar="CONTEXT=NAME",
    help="With -o argocd: the name by which a central Argo CD knows a cluster. Repeat it for each context."
    " Without it, each cluster needs its own Argo CD.",
)
@directory_option
async def join(
    session: Session,
    *,
    contexts: tuple[str, ...],
    dry_run: bool,
    exit_code: bool,
    yes: bool,
    no_restart: bool,
    names: tuple[str, ...],
    values: IO[bytes] | None,
    roots: tuple[str, ...],
    node_ports: tuple[str, ...],
    no_node_ports: tuple[str, ...],
    peers: tuple[IO[bytes], ...],
    generate: bool,
    output: str | None,
    charts: str,
    destinations: tuple[str, ...],
    directory: Path | None,
    **as_given: Any,  # click has converted them to the types of their fields in Options
) -> None:
    """Add peerd to clusters that run Istio ambient, and link them with each other.

    istiod keeps its proxies and its CA. The command reads what is installed, prints what each step does to
    running calls, and asks before it changes anything. It replaces the remote secrets between these clusters.
    It needs kubectl and helm. Run it again to go on after an interruption, to add a cluster, or to upgrade.

    Later runs and new clusters keep the image, and your choice of load balancer, hop and global names.
    """
    preview = DryRun.of(output, dry_run=dry_run, exit_code=exit_code)
    wanted = Output(None if output == JSON else output, directory, _by_context("--destination", destinations))
    if generate and (exit_code or output == JSON):
        fail("--generate: makes files, and no plan; leave out --exit-code and --output json")
    _check_output(wanted, charts, generate=generate)
    if generate and len(contexts) > 1 and not directory:
        fail("--generate: makes one file for each context; add --dir")
    if both := sorted(set(node_ports) & set(no_node_ports)):
        fail(f"--node-ports and --no-node-ports: both name {both[0]}; choose one")
    files = [card_peer(card) for card in read_cards(peers)]
    options = Options(
        say=say,
        kubeconfig=session.kubeconfig,
        restart=not no_restart,
        values=read_values(values) if values else None,
        names=_by_context("--name", names),
        node_ports={name: name in node_ports for name in node_ports + no_node_ports},
        approved=frozenset(map(sha256, roots)),
        asks=not (yes or generate),
        **as_given,
    )
    clusters = await session.open(contexts)
    _check_destinations(wanted, clusters)
    _check_contexts("--name", options.names, clusters)
    _check_contexts("--node-ports", node_ports, clusters)
    _check_contexts("--no-node-ports", no_node_ports, clusters)
    _check_contexts("--keep-remote-secrets", options.keep_secrets, clusters)
    _check_contexts(f"--values: {CONTEXTS}", (options.values or {}).get(CONTEXTS, ()), clusters)
    sites = [await read_site(cluster, options) for cluster in clusters]
    dialogue = Dialogue(session, [each.context for each in clusters], error=generate or output == JSON)
    dialogue.section("Found:", (f"{site}: {line}" for site in sites for line in findings(site)))
    faults = [f"{site}: {line}" for site in sites for line in await istio_faults(site)]
    dialogue.section("Warnings about Istio:", faults)
    if generate:
        await _print(await plan_files(sites, files, charts), dialogue, session, sites, wanted)
        return
    plan = await plan_join(sites, files)
    unapproved = plan.new_roots - options.approved
    if yes and unapproved:
        words = " ".join(f"--approve-root {each}" for each in sorted(unapproved))
        plan.problems.append(f"--yes: does not approve a new root; compare it, and add {words}")
    if await dialogue.offer(plan, options, dry_run=preview, yes=yes):
        plan.chores += [chore for site in sites for chore in await public_addresses(site)]
        dialogue.conclude(plan)


@click.command(epilog=_LEAVE)
@with_session
@_common_options
@click.option("--peers", default=(), type=Names(), help="The contexts of linked clusters that keep peerd.")
@click.option(
    "--lost",
    default=(),
    type=Names(),
    help="The names of clusters that are gone. The --peers remove their roots and links.",
)
@click.option("--force", is_flag=True, help="Go on without a peer, or without a working remote secret.")
@click.option("-o", "--output", type=choice(JSON), help="With --dry-run: print the plan as JSON.")
async def leave(
    session: Session,
    *,
    contexts: tuple[str, ...],
    dry_run: bool,
    exit_code: bool,
    output: str | None,
    yes: bool,
    no_restart: bool,
    patience: float,
    peers: tuple[str, ...],
    lost: tuple[str, ...],
    force: bool,
) -> None:
    """Remove peerd, and restore the remote secrets, roots and flags that `peerd join` found.

    The command prints what each step does to running calls, and asks before it changes anything. Run it again
    to continue after an interruption.
    """
    preview = DryRun.of(output, dry_run=dry_run, exit_code=exit_code)
    if lost and not peers:
        fail("--lost: name the contexts of the remaining clusters with --peers")
    if peers and (not (contexts or lost) or set(peers) & set(contexts)):
        fail("--peers: name the clusters that leave with --contexts, and only the others with --peers")
    options = Options(say, session.kubeconfig, patience, restart=not no_restart, force=force)
    try:
        clusters = await session.open(contexts + peers)
        leaving = [await read_for_leave(each, options) for each in clusters if each.context not in peers]
    except ApiError, ApiUnreachableError, CredentialsError:
        if peers and not lost:
            say(f"Note: {FORGET}", error=True)
        raise
    staying = [await read_for_leave(each, options, stays=True) for each in clusters if each.context in peers]
    plan = await plan_leave(leaving, staying, lost)
    dialogue = Dialogue(session, [each.context for each in clusters])
    if await dialogue.offer(plan, options, dry_run=preview, yes=yes):
        dialogue.conclude(plan)
    if plan.leftovers:
        session.codes.append(FINDINGS)


async def _print(
    plan: Plan, dialogue: Dialogue, session: Session, sites: Sequence[Site], output: Output
) -> None:
    files = (
        [] if plan.problems else [file for site in sites for file in await cluster_files(plan, site, output)]
    )
    dialogue.remarks(plan)
    if plan.problems:
        session.codes.append(FINDINGS)
        return
    for file in files:
        show_file(file, output.directory)
    if manual := ", ".join(dict.fromkeys(step.context for step in plan.steps if not step.actions)):
        say(f"To do: {manual}: the file lists steps to do BY HAND", error=True)
    say(f"Next: {_NEXT[output.tool]}.", error=True)


def _check_output(output: Output, charts: str, *, generate: bool) -> None:
    tool = output.tool
    if (tool or charts or output.directory) and not generate:
        fail("--output, --charts and --dir: can be used only with --generate")
    if tool in gitops.TOOLS and not charts.startswith(gitops.REGISTRIES):
        fail(
            f"--charts: {gitops.TOOLS[tool]} needs peerd's charts in a registry; push them"
            " to one, and name it"
        )
    if tool == "kustomize" and not charts:
        fail("--charts: is missing; name a registry, or a copy of the folder that `peerd charts` prints")
    if tool in FORMATS and not output.directory:
        fail(f"--output {tool}: makes several files for each context; add --dir")


def _by_context(option: str, pairs: Sequence[str]) -> dict[str, str]:
    if wrong := [each for each in pairs if not all(each.rpartition("="))]:
        fail(f"{option} {wrong[0]}: write CONTEXT=NAME")
    return dict(each.rsplit("=", 1) for each in pairs)


def _check_destinations(output: Output, clusters: Collection[Cluster]) -> None:
    """Each cluster needs a destination of its own, or its peerd would be installed into another cluster."""
    if not output.destinations:
        return
    if output.tool != "argocd":
        fail("--destination: can be used only with --generate -o argocd")
    _check_contexts("--destination", output.destinations, clusters)
    if missing := [each.context for each in clusters if each.context not in output.destinations]:
        fail(f"--destination: is missing for {missing[0]}; give it for each context")
    if len(set(output.destinations.values())) < len(output.destinations):
        fail("--destination: two contexts have the same name; `argocd cluster list` shows the names")


def _check_contexts(option: str, given: Collection[str], clusters: Collection[Cluster]) -> None:
    if unknown := sorted(set(given) - {each.context for each in clusters}):
        raise click.UsageError(f"{option}: {unknown[0]} is not one of --contexts")


def read_values(file: IO[bytes]) -> dict[str, Any]:
    fix = f"write Helm values below the keys {' and '.join(NAMES)}, at the top or below {CONTEXTS}.CONTEXT"
    try:
        tree = without_duplicates(read_settings(file.read()))
        values = msgspec.json.decode(msgspec.json.encode(tree or {}), type=dict[str, dict[str, Any]])
        own = msgspec.convert(values.get(CONTEXTS, {}), dict[str, dict[str, dict[str, Any]]])
    except UnreadableFileError as error:
        fail(f"--values {file.name}: {error}")
    except (msgspec.ValidationError, TypeError) as error:
        fail(f"--values {file.name}: {error}; {fix}")
    if unknown := sorted((values.keys() - {CONTEXTS}).union(*own.values()).difference(NAMES)):
        fail(f"--values {file.name}: {unknown[0]}: is unknown; {fix}")
    return values
