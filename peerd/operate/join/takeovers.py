"""Plans the rules for takeovers in istiod's mesh configuration: when they are added, printed and removed."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import product

from peerd.derive.names.takeover_rules import TAKEOVER_RULES, sharing_rules
from peerd.kube.base import FORBIDDEN, NOT_FOUND
from peerd.kube.resources import CONFIG_MAP, GATEWAY, SERVICE
from peerd.model import keys
from peerd.model.kube.gateway import ISTIOS_EAST_WEST_CLASS
from peerd.operate.errors import CommandError
from peerd.operate.join.linking import trusted_namespaces
from peerd.operate.join.scope_rules import as_values, missing_rules, rules_in, with_rules, without_rules
from peerd.operate.join.site import Plan, Site, keeps_changes, manager_of
from peerd.operate.overview import read_overview
from peerd.operate.plan.steps import Later, Write, patch
from peerd.operate.trees import NAMESPACE, Tree, label

_USUAL_NAMESPACES = {"istio-eastwest", "istio-gateways", "istio-ingress"}  # of Istio's gateways
_RULES = f"rules for {keys.TAKEOVER}"
_EFFECT = f"Services with {keys.TAKEOVER} get the endpoints of peers; no further Service is exported"


async def plan_rules(plan: Plan, site: Site) -> None:
    """Plan to add the rules where the command may, and print the values with which they last.

    That happens only if a Service needs them. `--set-istiod-flags` also adds them in advance.
    """
    is_used = await _has_takeovers(site)
    trees = await _lacking(site) if is_used or site.options.set_flags else []
    if ours := [
        tree for tree in trees if site.options.set_flags is not False and _can_edit(tree, with_rules)
    ]:
        plan.add(site, f"Add {_RULES} to {_names(ours)}", _EFFECT, *_writes(site, ours, with_rules))
    for tree in trees if is_used else ():
        fault = "loses its rules in an upgrade of Istio" if tree in ours else "lacks its rules"
        plan.chores.append(
            f"{site}: {keys.TAKEOVER} is in use, and {_names([tree])} {fault}; add {_values_with(tree)}"
        )


async def plan_values(plan: Plan, site: Site) -> None:
    """Plan the missing rules as a step for istiod's owner."""
    for tree in await _lacking(site) if await _has_takeovers(site) else ():
        plan.add(site, f"For {keys.TAKEOVER}, add {_values_with(tree)}", "")


async def plan_removal(plan: Plan, site: Site) -> None:
    trees, effect = await _having(site), "none fails, because the links are gone"
    if ours := [tree for tree in trees if _can_edit(tree, without_rules)]:
        plan.add(
            site, f"Remove the {_RULES} from {_names(ours)}", effect, *_writes(site, ours, without_rules)
        )
    plan.chores += (
        f"{site}: if istiod's values have the {_RULES}, add {_values_without(tree)}" for tree in trees
    )


def _values_with(tree: Tree) -> str:
    return as_values(manager_of(tree), (*rules_in(_mesh(tree)), *missing_rules(_mesh(tree))))


def _values_without(tree: Tree) -> str:
    return as_values(manager_of(tree), sharing_rules(rules_in(_mesh(tree))))


def _mesh(tree: Tree) -> str:
    return str((tree.get("data") or {}).get("mesh", ""))


def _can_edit(tree: Tree, edit: Callable[[str], str]) -> bool:
    return keeps_changes(tree) and edit(_mesh(tree)) != _mesh(tree)


async def _config_maps(site: Site) -> list[Tree]:
    """Return the mesh configurations of all revisions."""
    revisions = {label(tree, keys.REVISION) or "default" for tree in site.istio.istiods}
    names = sorted("istio" if each == "default" else f"istio-{each}" for each in revisions)
    trees = [await site.cluster.client.get(CONFIG_MAP, site.istio.namespace, name) for name in names]
    return [tree for tree in trees if tree]


async def _having(site: Site) -> list[Tree]:
    """Return the ConfigMaps that have any of the rules."""
    trees = await _config_maps(site)
    return [tree for tree in trees if any(rule in TAKEOVER_RULES for rule in rules_in(_mesh(tree)))]


async def _lacking(site: Site) -> list[Tree]:
    """Return the ConfigMaps that should get the rules. Without a list, ours would hide a shared one."""
    trees = [
        tree for tree in await _config_maps(site) if rules_in(_mesh(tree)) and missing_rules(_mesh(tree))
    ]
    return trees if trees and await _opens_nothing(site) else []


async def _has_takeovers(site: Site) -> bool:
    for resource, selector in product(
        (SERVICE, NAMESPACE), (f"{keys.TAKEOVER}=true", f"{keys.SCOPE}=global-only")
    ):
        if await site.cluster.client.list(resource, labels=selector, empty_on={FORBIDDEN}):
            return True
    return False


async def _opens_nothing(site: Site) -> bool:
    """Return whether no program takes the rules for an export, as Istio's gateway does."""
    gateways = await site.cluster.client.list(GATEWAY, empty_on={NOT_FOUND})
    operators = trusted_namespaces(site) | _USUAL_NAMESPACES  # a tenant's Gateway must not change the plan
    classes = {to["spec"]["gatewayClassName"] for to in gateways if to["metadata"]["namespace"] in operators}
    if site.remote_secrets or ISTIOS_EAST_WEST_CLASS in classes:
        return False
    if site.peerd:
        with suppress(CommandError):  # one that does not answer may be too old for the rules
            await read_overview(site.cluster)
            return True
    return not site.peerd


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
