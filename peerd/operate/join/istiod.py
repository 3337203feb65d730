"""The settings that istiod needs: its flags, and a network name for its Envoys."""

import re
from collections.abc import Mapping

import msgspec

from peerd.derive.istiod_flags import NEEDED_FLAGS, Flag, flag_problem
from peerd.model.documents import write_yaml
from peerd.model.kube.core import DeployedContainer
from peerd.operate.install.running_istio import PROXY_NETWORK
from peerd.operate.join.journal import NAME
from peerd.operate.join.replacement import a_sidecar
from peerd.operate.join.site import NO_EFFECT, PROXY_CONFIG, Plan, Site, keeps_changes, manager_of
from peerd.operate.plan.steps import Write, delete
from peerd.operate.trees import Tree, containers, key_of, variable

MULTI_NETWORK, INGRESS = "AMBIENT_ENABLE_MULTI_NETWORK", "AMBIENT_ENABLE_MULTI_NETWORK_INGRESS"
AMBIENT = Flag("PILOT_ENABLE_AMBIENT", needed=True, default=False)
"""Without it, istiod ignores the other flags and the scope of a Service. It needs no ztunnel."""

BEFORE_VALUES = re.compile(r"\n(?=\w+:\n)")
"""The line break between a sentence and the YAML of `where_to_add`."""

Flags = dict[str, dict[str, str | None]]
"""Values by Deployment and flag. None removes a flag."""


async def plan_flags(plan: Plan, site: Site) -> Flags:
    """Return the flags to set. Only the istiod of the ztunnels must have them; another one may be idle."""
    changes: Flags = {}
    for tree in site.istio.istiods:
        name = tree["metadata"]["name"]
        wrong, obstacle = wrong_flags(site, tree)
        if obstacle and tree is site.istio.istiods[0]:
            plan.refuse(site, obstacle)
        elif obstacle:
            plan.notes.append(f"{site}: the proxies of {name}, if any, may reach no peer: {obstacle}")
            continue
        elif wrong:
            values = _values(manager_of(tree), wrong)
            plan.chores.append(f"{site}: so that every later {name} has the flags too, add {values}")
        if wrong:
            changes[name] = wrong
            former = site.journal.flags.setdefault(name, {})
            former |= {flag: variable(tree, flag) for flag in wrong if flag not in former}
    cuts_off = site.remote_secrets and any(MULTI_NETWORK in wrong for wrong in changes.values())
    if cuts_off and not site.options.force and (pod := await a_sidecar(site)):
        plan.refuse(
            site,
            f"with {MULTI_NETWORK}, Pods with a sidecar, such as {pod}, reach only global Services through a"
            " remote secret; label those that they call istio.io/global=true, then set that flag yourself",
        )
    return changes


def plan_values(plan: Plan, site: Site) -> Flags:
    """Plan the missing flags as a step for istiod's owner, and return them."""
    tree = site.istio.istiods[0]
    wrong, obstacle = wrong_flags(site, tree)
    if wrong:
        plan.add(site, f"Add {_values(manager_of(tree), wrong)}", "")
    elif obstacle:
        plan.refuse(site, obstacle)
    return {tree["metadata"]["name"]: wrong} if wrong else {}


def wrong_flags(site: Site, tree: Tree) -> tuple[dict[str, str | None], str]:
    """Return the flags that an istiod needs, and why we cannot set them."""
    container = msgspec.convert(containers(tree)[0], DeployedContainer)
    wrong: dict[str, str | None] = {}
    for flag in (*NEEDED_FLAGS, *([] if site.istio.ztunnels else [AMBIENT])):
        problem, is_known = flag_problem(container, flag)
        if not is_known:
            return {}, f"Deployment {key_of(tree)}: {problem}; set it to {flag.value} in `env`"
        if problem:
            wrong[flag.name] = flag.value
    manager = manager_of(tree)
    lacks, values = f"Deployment {key_of(tree)} lacks flags", _values(manager, wrong)
    if wrong and not keeps_changes(tree):
        return wrong, f"{lacks}, and {manager} would undo a change by hand. Add {values}"
    # An upgrade of peerd leaves another revision alone, which may be idle.
    if wrong and site.options.set_flags is None and site.peerd and tree is not site.istio.istiods[0]:
        return wrong, f"{lacks}. Run the command again with `--set-istiod-flags`, or add {values}"
    if wrong and site.options.set_flags is False:
        return wrong, f"{lacks}. Run the command again without `--no-set-istiod-flags`, or add {values}"
    return wrong, ""


def _values(manager: str, flags: Mapping[str, str | None]) -> str:
    env: Tree = {"env": dict(flags)}
    return where_to_add(manager, {"pilot": env} if manager.lower().startswith("istio") else env)


def where_to_add(manager: str, tree: Tree) -> str:
    """Return the end of a sentence that shows values of istiod, and says where its *manager* takes them."""
    place = "the values of the chart istiod" + (f" in {manager}" if manager else "")
    if manager == "istioctl":  # there, spec.meshConfig wins over spec.values.meshConfig
        tree, place = {"spec": tree if "meshConfig" in tree else {"values": tree}}, "your IstioOperator file"
    elif manager.lower().startswith("istio"):  # an operator's IstioRevision
        tree, place = {"spec": {"values": tree}}, f"the resource that {manager} is made from"
    return f"this to {place}:\n{write_yaml([tree], marked=False).rstrip()}"


def plan_former_settings(plan: Plan, site: Site, *, has_secrets: bool) -> Flags:
    """Return the flags to restore. If `join` made the mesh multi-network, remote secrets now rely on that."""
    flags = _former_flags(site)
    if has_secrets and any(MULTI_NETWORK in former for former in flags.values()):
        plan.notes.append(f"{site}: istiod keeps its flags, because the remote secrets need them")
        flags = {}
    if flags:
        plan.chores.append(f"{site}: if you added istiod's flags to your own values, remove them there too")
    if _has_our_proxy_config(site):
        if has_secrets and needs_proxy_config(site):
            plan.notes.append(f"{site}: ProxyConfig {NAME} stays; delete it when you set global.network")
        else:
            _plan_deletion(plan, site)
    return flags


def _plan_deletion(plan: Plan, site: Site) -> None:
    later = [f"ProxyConfig {key_of(tree)} then BEGINS TO APPLY" for tree in site.proxy_configs[1:]]
    plan.add(
        site,
        f"Delete ProxyConfig {NAME}",
        later[0] if later else NO_EFFECT,
        delete(site.cluster, PROXY_CONFIG, site.istio.root_namespace, NAME),
        stale=("istiod", "gateways"),
    )


def _former_flags(site: Site) -> Flags:
    """Return the flags that `join` has changed, with the values that it found."""
    changes: Flags = {}
    for tree in site.istio.istiods:
        name = tree["metadata"]["name"]
        former = dict(site.journal.flags.get(name, {}))
        if site.istio.ztunnels:  # they came after `join`, and need this flag
            former.pop(AMBIENT.name, None)
        if changed := {flag: value for flag, value in former.items() if variable(tree, flag) != value}:
            changes[name] = changed
    return changes


def envoy_network(site: Site) -> str:
    """Return the network name that waypoints and ingress gateways report to istiod."""
    variables = (site.proxy_config or {}).get("spec", {}).get("environmentVariables") or {}
    return str((site.istio.proxy_variables | variables).get(PROXY_NETWORK, ""))


def _has_our_proxy_config(site: Site) -> bool:
    return site.proxy_config is not None and site.proxy_config["metadata"]["name"] == NAME


def needs_proxy_config(site: Site) -> bool:
    """Whether Envoys get a network name from nowhere else."""
    return not (
        site.istio.proxy_variables.get(PROXY_NETWORK) if _has_our_proxy_config(site) else envoy_network(site)
    )


def plan_network(plan: Plan, site: Site) -> None:
    """Create our ProxyConfig, or deal with what a team has set since then."""
    if not envoy_network(site):
        plan_proxy_config(plan, site)
    elif not _has_our_proxy_config(site):
        return
    elif needs_proxy_config(site):
        for tree in site.proxy_configs[1:2]:
            plan.notes.append(
                f"{site}: istiod ignores ProxyConfig {key_of(tree)}; copy the variable of {NAME} to it,"
                f" and delete {NAME}"
            )
    elif site.options.image:  # an upgrade changes nothing else
        plan.notes.append(
            f"{site}: the mesh has a network now, so ProxyConfig {NAME} may keep istiod from deploying"
            " gateways; a run without --image deletes it"
        )
    else:
        _plan_deletion(plan, site)


def plan_proxy_config(plan: Plan, site: Site) -> None:
    """Give Envoys a network name. Without one, istiod sends them no remote endpoints.

    The mesh itself stays without a network name. After a change of the Namespace's label, each ztunnel would
    skip the waypoints of all Services, and so their policies, until it restarts.
    """
    network = site.journal.network
    if site.proxy_config and not _has_our_proxy_config(site):
        plan.refuse(
            site,
            f"ProxyConfig {key_of(site.proxy_config)}: waypoints need a network name; add"
            f" `{PROXY_NETWORK}: {network}` to spec.environmentVariables, and restart istiod",
        )
        return
    manifest = {
        "metadata": {"name": NAME, "namespace": site.istio.root_namespace},
        "spec": {"environmentVariables": {PROXY_NETWORK: network}},
    }
    title = f"Create ProxyConfig {NAME}, which puts waypoints and ingress gateways on network {network}"
    plan.add(
        site,
        title,
        NO_EFFECT,
        Write(site.cluster, "apply", PROXY_CONFIG, manifest),
        stale=("istiod", "gateways"),
    )
