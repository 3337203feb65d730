"""The Helm values of peerd's two releases: those of `--values`, and those that are live."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from peerd.explain.facts import dig
from peerd.model.urls import without_secrets
from peerd.operate.errors import NotDoneError
from peerd.operate.install.releases import Values, with_defaults
from peerd.operate.join.site import Plan, Site
from peerd.operate.plan import tools

NAMES = ("peerd", "peering")
CONTEXTS = "contexts"
"""The key of the file below which a context has values of its own."""
GATEWAY = ("peering", "eastwest")
SERVICE_SPEC = (*GATEWAY, "service", "spec")
BALANCER_CLASS = (*SERVICE_SPEC, "loadBalancerClass")
SERVICE_ANNOTATIONS = (*GATEWAY, "service", "metadata", "annotations")


def read_live(site: Site) -> dict[str, Values]:
    """Return the values that each installed release was given, by `join` or by hand."""
    live = {}
    for name in NAMES:
        command = f"{site.tools.helm} get values {name} --namespace {site.istio.namespace} --output json"
        try:
            live[name] = json.loads(tools.ask(command)) or {}
        except NotDoneError as error:
            if not re.search("(release|helm): not found", str(error)):  # Preflight reports a missing helm
                raise NotDoneError(f"{site.cluster}: {error}") from None
    return live


def given(site: Site) -> Values | None:
    """Return what `--values` says for this cluster, or None if it says nothing."""
    file = site.options.values
    if file is None:
        return None
    own = file.get(CONTEXTS, {}).get(site.cluster.context)
    if own is None and file.keys() == {CONTEXTS}:
        return None
    values = with_defaults(own or {}, {name: file[name] for name in NAMES if name in file})
    if secrets := values.get("peerd", {}).get("imagePullSecrets"):  # the gateway runs peerd's image too
        return with_defaults(values, {"peering": {"eastwest": {"deployment": {"imagePullSecrets": secrets}}}})
    return values


def wanted(site: Site) -> Values:
    """Return what `--values` says for this cluster, or else what it said in an earlier run."""
    return site.journal.values if (file := given(site)) is None else file


def inherit(plan: Plan, sites: Sequence[Site]) -> None:
    """Give new clusters the values of the others, so that none gets a public load balancer by oversight."""
    joined = [site for site in sites if site.journal.image]
    if not any(site.journal.values for site in joined):
        return
    first, names = joined[0].journal.values, " and ".join(map(str, joined))
    for site in sites:
        if not site.is_new or given(site) is not None:
            continue
        if all(other.journal.values == first for other in joined):
            site.journal.values = first
            plan.notes.append(f"{site}: gets the --values of {names}")
        else:
            fix = f"pass a file that has its own below {CONTEXTS}.{site}"
            plan.refuse(site, f"--values: is missing, and {names} have different ones; {fix}")


def map_at(values: Mapping[str, Any], path: Sequence[str]) -> Values:
    value = dig(values, *path)
    return dict(value) if isinstance(value, Mapping) else {}


def with_value(values: Mapping[str, Any], path: Sequence[str], value: object) -> Values:
    """Return a changed copy. None removes the key, and each map that this leaves empty."""
    if value == dig(values, *path):
        return dict(values)
    first, *rest = path
    if rest:
        value = with_value(map_at(values, [first]), rest, value) or None
    if value is None:
        return {key: each for key, each in values.items() if key != first}
    return {**values, first: value}


def without(values: Mapping[str, Any], former: Mapping[str, Any]) -> Values:
    """Remove what a *former* file has set. A value that somebody has changed since then stays."""
    kept = {}
    for key, value in values.items():
        if isinstance(value, Mapping) and isinstance(former.get(key), Mapping):
            if rest := without(value, former[key]):
                kept[key] = rest
        elif key not in former or former[key] != value:
            kept[key] = value
    return kept


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    old, new = dict(_leaves(before)), dict(_leaves(after))
    return [
        without_secrets(f"{key}: {old.get(key, '(not set)')} -> {new.get(key, '(not set)')}")
        for key in sorted(old.keys() | new.keys())
        if old.get(key) != new.get(key)
    ]


def _leaves(values: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, str]]:
    for key, value in values.items():
        if isinstance(value, Mapping):
            yield from _leaves(value, f"{path}{key}.")
        else:
            yield f"{path}{key}", json.dumps(value, sort_keys=True)
