"""`peerd explain`."""

import re
from contextlib import suppress
from urllib.parse import urlsplit

import click

from peerd.cli.contexts import Names, Session, with_session
from peerd.cli.parameters import choice, namespace_option
from peerd.cli.terminal import fail, say, say_json
from peerd.explain import report
from peerd.explain.facts import Call
from peerd.kube.resources import POD, SERVICE
from peerd.model import forms
from peerd.model.address import parse_ip
from peerd.model.printable import some
from peerd.operate.clusters import Cluster, default_namespace
from peerd.operate.errors import FINDINGS, NOT_ASKED
from peerd.operate.explain import explain_call
from peerd.operate.references import KINDS, Reference, find_pods, is_only_a_service, meanings

_EXAMPLES = """\b
Examples:
  peerd explain reviews.shop:80 --from shop/client --contexts east,west
  peerd explain reviews:9080 --from web-0 -n shop
  peerd explain svc/reviews --from deploy/web -n shop
  peerd explain http://reviews/admin --method POST --from shop/web-0

\b
Exit code: 0 nothing that is known stops the call; 1 calls fail; 2 wrong usage;
3 a cluster could not be reached, and no failure was found elsewhere.
docs/apps/explain.md describes each step.
"""
_HOST = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
_SCHEME_PORTS = {"http": 80, "https": 443}


@click.command(epilog=_EXAMPLES)
@click.argument("name", metavar="NAME[:PORT]")
@click.option(
    "--from",
    "source",
    required=True,
    metavar="[NAMESPACE/]POD",
    help="The Pod that calls, or its workload, such as deploy/web.",
)
@namespace_option(show_default="that of the context", help="The Pod's namespace.")
@click.option("-X", "--method", default="", help="The method of an HTTP request, for the rules of waypoints.")
@click.option("--path", default="", help="Its path. NAME may also be a URL with a path.")
@click.option(
    "-H",
    "--header",
    "headers",
    multiple=True,
    metavar="'NAME: VALUE'",
    help="One of its headers, such as Host.",
)
@with_session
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
@click.option("-o", "--output", default="table", type=choice("table", "json"), help="The format.")
async def explain(
    session: Session,
    *,
    name: str,
    source: str,
    namespace: str | None,
    method: str,
    path: str,
    headers: tuple[str, ...],
    context: str,
    contexts: tuple[str, ...],
    connect: bool,
    output: str,
) -> None:
    """Follow a call from a Pod to NAME, and say where it fails and how to fix that."""
    name = name.strip()
    target = _service_and_port(name) or _host_and_port(name)
    if target is None:
        fail(f"{name}: is not NAME[:PORT]; write, for example, reviews.shop:80")
    if not (callers := meanings(source)):
        fail(f"--from {source}: is not a Pod; write POD, NAMESPACE/POD, or a workload such as deploy/web")
    if namespace and not (callers := [each for each in callers if each.namespace in {"", namespace}]):
        fail(f"--from {source}: names another namespace than --namespace {namespace}; leave one out")
    clusters = await session.open((context, *contexts) if context else contexts)
    places = {
        cluster: namespace or default_namespace(session.kubeconfig, cluster.context)
        for cluster in (clusters[:1] if context else clusters)
    }
    home, space, pod = await _find_caller(source, callers, places)
    host, port = await _settle_slash(name, target, home, space)
    call = Call(host, port, space, pod, _request(name, host, method, path, headers))
    explanation, complete = await explain_call(call, home, clusters, connect=connect)
    if output == "json":
        say_json(report.tree(explanation))
    else:
        for line in report.text(explanation):
            say(line)
    if explanation.fails or not complete:
        session.codes.append(FINDINGS if explanation.fails else NOT_ASKED)


def _request(
    name: str, host: str, method: str, path: str, lines: tuple[str, ...]
) -> tuple[tuple[str, str], ...]:
    """Return the headers of the request, or nothing if no part of one is given."""
    url = urlsplit(name if "://" in name else f"//{name}")
    in_name = url.path if (url.hostname or "").removesuffix(".") == host else ""
    if path and in_name not in {"", "/", path}:
        fail(f"--path {path}: {name} has another path; leave one out")
    headers = {
        ":method": method.upper() or "GET",
        ":path": "/" + (path or in_name).partition("?")[0].removeprefix("/"),
    }
    for line in lines:
        key, colon, value = (part.strip() for part in line.partition(":"))
        if not colon or not key:
            fail(f"--header {line}: is not a header; write 'NAME: VALUE'")
        headers[":authority" if key.lower() == "host" else key.lower()] = value
    return tuple(headers.items()) if method or path or in_name or lines else ()


async def _find_caller(
    source: str, callers: list[Reference], places: dict[Cluster, str]
) -> tuple[Cluster, str, str]:
    """Return the cluster, namespace and name of the Pod. *places* has each cluster's default namespace."""
    for cluster, namespace in places.items():
        if pods := await find_pods(cluster.client, callers, namespace):
            return cluster, pods[0]["metadata"]["namespace"], pods[0]["metadata"]["name"]
    meant = callers[-1]
    places = {cluster: meant.namespace or namespace for cluster, namespace in places.items()}
    similar = [
        pod["metadata"]["name"]
        for cluster, namespace in places.items()
        for pod in await cluster.client.list(POD, namespace)
        if pod["metadata"]["name"].startswith(meant.name)
    ]
    what = "such Pod" if meant.kind == POD else f"Pod of a {meant.kind.kind} {meant.name}"
    where = " or ".join(f"namespace {space} of {each.context}" for each, space in places.items())
    fix = f"did you mean {some(similar)}?" if similar else "check --namespace and --context"
    return fail(f"--from {source}: there is no {what} in {where}; {fix}")


async def _settle_slash(name: str, target: tuple[str, int], home: Cluster, namespace: str) -> tuple[str, int]:
    """`shop/reviews` is a Service, but `reviews/health` is a host and a path. Only the cluster can tell."""
    word, _, rest = name.lower().partition("/")
    if not rest or not (word in KINDS or forms.fits(forms.NAMESPACE, word)):
        return target
    if KINDS.get(word) != SERVICE and await is_only_a_service(home.client, word, namespace):
        return word, 0
    if KINDS.get(word, SERVICE) != SERVICE or target[0] == word:
        fail(f"{name}: is not a Service; write svc/NAME, a host name, an IP address or a URL with http://")
    return target


def _service_and_port(name: str) -> tuple[str, int] | None:
    """Read `svc/reviews:80` or `shop/reviews`, and return the name that Pods call."""
    text, colon, port = name.partition(":")
    service = next((each for each in meanings(text, SERVICE) if each.kind == SERVICE), None)
    if service is None or "/" not in text:
        return None
    is_short = service.namespace and "." not in service.name
    return _host_and_port(
        (f"{service.name}.{service.namespace}.svc" if is_short else service.name) + colon + port
    )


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
