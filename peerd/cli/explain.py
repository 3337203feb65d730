"""`peerd explain`."""

import re
from contextlib import suppress
from urllib.parse import urlsplit

import click

from peerd.cli.contexts import (
    FINDINGS,
    NOT_ASKED,
    Names,
    kubeconfig_option,
    open_contexts,
    run,
    system_namespace_option,
)
from peerd.cli.parameters import Text
from peerd.cli.terminal import fail, say, say_json
from peerd.explain import report
from peerd.explain.facts import Call
from peerd.kube.resources import POD
from peerd.model import forms
from peerd.model.address import parse_ip
from peerd.operate.clusters import default_namespace
from peerd.operate.explain import explain_call

_EXAMPLES = """\b
Examples:
  peerd explain reviews.shop.mesh.internal:9080 --from web-0 -n shop
  peerd explain reviews.shop.mesh.internal --from shop/web-0 --contexts east,west

\b
Exit code: 0 nothing that is known stops the call; 1 calls fail; 2 wrong usage;
3 a cluster could not be reached, and no failure was found elsewhere.
docs/explain.md describes each hop.
"""
_HOST = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
_SCHEME_PORTS = {"http": 80, "https": 443}


@click.command(epilog=_EXAMPLES)
@click.argument("name", metavar="NAME[:PORT]")
@click.option("--from", "source", required=True, metavar="[NAMESPACE/]POD", help="The Pod that calls.")
@click.option(
    "-n",
    "--namespace",
    type=Text(forms.NAMESPACE),
    show_default="that of the context",
    help="The Pod's namespace.",
)
@kubeconfig_option
@system_namespace_option
@click.option(
    "--context",
    default="",
    show_default="the first of --contexts that has the Pod, or the current context",
    help="The context of the Pod's cluster.",
)
@click.option(
    "--contexts", default=(), type=Names(), help="Follow the call into the clusters of these contexts."
)
@click.option(
    "--connect/--no-connect",
    default=True,
    help="Test through a port-forward whether a program listens on the called Pods' port.",
)
@click.option("-o", "--output", default="table", type=click.Choice(["table", "json"]), help="The format.")
def explain(
    *,
    name: str,
    source: str,
    namespace: str | None,
    kubeconfig: str,
    context: str,
    contexts: tuple[str, ...],
    connect: bool,
    output: str,
) -> None:
    """Follow a call from a Pod to NAME, and say where it fails and how to fix that."""
    target = _host_and_port(name)
    if target is None:
        fail(f"{name}: is not NAME[:PORT]; write, for example, reviews.shop.mesh.internal:80")
    written, _, pod = source.removeprefix("pod/").rpartition("/")
    if not forms.fits(forms.OBJECT, pod) or (written and not forms.fits(forms.NAMESPACE, written)):
        fail(f"--from {source}: is not a Pod; write POD or NAMESPACE/POD")
    if written and namespace and written != namespace:
        fail(f"--from {source}: names another namespace than --namespace {namespace}; leave one out")

    async def command() -> int:
        async with open_contexts(kubeconfig, (context, *contexts) if context else contexts) as clusters:
            places = {
                cluster: written or namespace or default_namespace(kubeconfig, cluster.context)
                for cluster in (clusters[:1] if context else clusters)
            }
            for home, space in places.items():
                if await home.client.list(POD, space, fields=f"metadata.name={pod}"):
                    break
            else:
                where = " or ".join(f"namespace {space} of {each.context}" for each, space in places.items())
                fail(f"--from {pod}: there is no such Pod in {where}; check --namespace and --context")
            call = Call(*target, space, pod)
            explanation, complete = await explain_call(call, home, clusters, connect=connect)
        if output == "json":
            say_json(report.tree(explanation))
        else:
            for line in report.text(explanation):
                say(line)
        if explanation.fails:
            return FINDINGS
        return 0 if complete else NOT_ASKED

    run(command)


def _host_and_port(name: str) -> tuple[str, int] | None:
    """Read a name or an address with an optional port, or a URL. The port is 0 if there is none."""
    if parse_ip(name):
        return name, 0
    with suppress(ValueError):
        parts = urlsplit(name if "://" in name else f"//{name}")
        host, port = (parts.hostname or "").removesuffix("."), parts.port
        if port != 0 and (_HOST.fullmatch(host) or parse_ip(host)):
            return host, port or _SCHEME_PORTS.get(parts.scheme, 0)
    return None
