"""Adds the rules for takeovers to istiod's mesh configuration, and removes them.

The rules are whole lines in the text. So the owner's comments stay, and `leave` restores the text exactly.
"""

import json
import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import msgspec

from peerd.derive.local.mesh import parse_mesh
from peerd.derive.names.takeover_rules import TAKEOVER_RULES
from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, GATEWAY
from peerd.model import keys
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS
from peerd.model.mesh import MeshConfig, ScopeRule
from peerd.operate.control_plane import PageError
from peerd.operate.errors import NotDoneError
from peerd.operate.join import values
from peerd.operate.join.linking import trusted_namespaces
from peerd.operate.join.site import Plan, Site, manager_of
from peerd.operate.overview import read_overview
from peerd.operate.plan.steps import Later, Write, patch
from peerd.operate.trees import Tree, label

_GUIDE = "docs/reference/names.md#takeovers-next-to-istiod"
_LIST = re.compile(r"^serviceScopeConfigs: *\n(?P<indent> *)- .*(\n[ -].*)*", re.MULTILINE)


async def plan_rules(plan: Plan, site: Site) -> None:
    """Plan to add the rules, if the user lets the command change istiod and the rules open nothing."""
    if not site.options.set_flags:
        return
    trees = await _changing(site, with_rules)
    trees = [tree for tree in trees if manager_of(tree).partition(" ")[0] in {"", "Helm", "istioctl"}]
    if trees and await _opens_nothing(site):
        effect = f"Services with {keys.TAKEOVER} get the endpoints of peers; no further Service is exported"
        title = f"Add rules for {keys.TAKEOVER} to {_names(trees)}"
        later = f"If you use that label, add them to istiod's values too ({_GUIDE})"
        plan.add(site, f"{title}\n{later}", effect, *_writes(site, trees, with_rules))


async def plan_removal(plan: Plan, site: Site) -> None:
    if trees := await _changing(site, without_rules):
        effect = "none fails, because the links are gone"
        title = f"Remove the rules for {keys.TAKEOVER} from {_names(trees)}"
        plan.add(site, title, effect, *_writes(site, trees, without_rules))


def with_rules(text: str) -> str:
    """Return a mesh configuration with the rules that it lacks, if its own are a list of lines."""
    found, before = _LIST.search(text), _parsed(text)
    if found is None or before is None:
        return text
    missing = [rule for rule in TAKEOVER_RULES if rule not in before.service_scope_configs]
    lines = "".join(f"\n{found['indent']}- {_text_of(rule)}" for rule in missing)
    changed = text[: found.end()] + lines + text[found.end() :]
    wanted = msgspec.structs.replace(before, service_scope_configs=(*before.service_scope_configs, *missing))
    return changed if _parsed(changed) == wanted else text


def without_rules(text: str) -> str:
    """Return a mesh configuration without the lines that `with_rules` has added."""
    for rule in TAKEOVER_RULES:
        text = re.sub(rf"\n *- {re.escape(_text_of(rule))}$", "", text, flags=re.MULTILINE)
    return text


def _text_of(rule: ScopeRule) -> str:
    def without_empty(tree: Any) -> Any:
        if isinstance(tree, dict):
            fields = ((name, without_empty(value)) for name, value in tree.items())
            return {name: value for name, value in fields if value}
        return list(map(without_empty, tree)) if isinstance(tree, list | tuple) else tree

    return json.dumps(without_empty(msgspec.to_builtins(rule)))


def _parsed(text: str) -> MeshConfig | None:
    tree = {"metadata": {"name": "istio"}, "data": {"mesh": text}}
    return parse_mesh(msgspec.convert(tree, ConfigMap)).config


def _mesh(tree: Tree) -> str:
    return str((tree.get("data") or {}).get("mesh", ""))


async def _changing(site: Site, edit: Callable[[str], str]) -> list[Tree]:
    """Return the ConfigMaps of all revisions that *edit* would change."""
    revisions = {label(tree, keys.REVISION) or "default" for tree in site.istio.istiods}
    names = sorted("istio" if each == "default" else f"istio-{each}" for each in revisions)
    trees = [await site.cluster.client.get(CONFIG_MAP, site.istio.namespace, name) for name in names]
    return [tree for tree in trees if tree and edit(_mesh(tree)) != _mesh(tree)]


async def _opens_nothing(site: Site) -> bool:
    """Return whether no program takes the rules for an export, as Istio's gateway and older peerds do.

    An upgrade adds no rules, because its way back leads to an older peerd.
    """
    gateways = await site.cluster.client.list(GATEWAY, empty_on={NOT_FOUND})
    operators = _operators_namespaces(site)  # a tenant's Gateway must not change the plan
    classes = {to["spec"]["gatewayClassName"] for to in gateways if to["metadata"]["namespace"] in operators}
    if site.remote_secrets or ISTIOS_EAST_WEST_CLASS in classes:
        return False
    if site.peerd and not site.options.image:
        with suppress(NotDoneError, PageError):
            return (await read_overview(site.cluster)).knows_takeover_rules
    return not site.peerd


def _operators_namespaces(site: Site) -> set[str]:
    """Return the namespaces that peerd trusts before or after this run, and the usual ones for gateways."""
    given = values.value_at(values.given(site) or {}, ("peerd", "gateways", "trustedNamespaces"))
    after = map(str, given) if isinstance(given, list) else ()
    return {*trusted_namespaces(site), *after, "istio-eastwest", "istio-gateways", "istio-ingress"}


def _names(trees: list[Tree]) -> str:
    return f"ConfigMap {' and '.join(tree['metadata']['name'] for tree in trees)}"


def _writes(site: Site, trees: list[Tree], edit: Callable[[str], str]) -> list[Later]:
    def write(tree: Tree) -> Write:
        unchanged = {"resourceVersion": tree["metadata"]["resourceVersion"]}
        changes = {"metadata": unchanged, "data": {"mesh": edit(_mesh(tree))}}
        return patch(site.cluster, CONFIG_MAP, tree, changes)

    async def from_live(name: str) -> list[Write]:
        """Give the field back to its owner. Otherwise Helm 4 would refuse the next upgrade of istiod."""
        live = await site.cluster.client.get(CONFIG_MAP, site.istio.namespace, name)
        if live is None:
            return []
        owners = live["metadata"].get("managedFields")
        give_back = patch(site.cluster, CONFIG_MAP, live, {"metadata": {"managedFields": owners}})
        return [write(live), give_back] if owners else [write(live)]

    return [Later(partial(from_live, tree["metadata"]["name"]), like=[write(tree)]) for tree in trees]
