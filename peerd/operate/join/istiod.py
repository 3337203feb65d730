"""The settings that istiod needs: its flags, and a network name for its Envoys."""

from collections.abc import Mapping

import msgspec

from peerd.derive.generated.istiod_flags import flag_problem, needed_flags
from peerd.model.documents import write_yaml
from peerd.model.kube.core import DeployedContainer
from peerd.model.mode import RunMode
from peerd.operate.apply import MANAGER
from peerd.operate.check.facts import containers, variable
from peerd.operate.install.running_istio import PROXY_NETWORK
from peerd.operate.join.journal import NAME
from peerd.operate.join.site import NO_EFFECT, PROXY_CONFIG, Plan, Site, manager_of
from peerd.operate.trees import Tree, key_of

Flags = dict[str, dict[str, str | None]]
"""Values by Deployment and flag. None removes a flag."""


def plan_flags(plan: Plan, site: Site) -> Flags:
    """Return the flags to set. All revisions need them, because all read peerd's WorkloadEntries."""
    changes: Flags = {}
    for tree in site.istio.istiods:
        name, manager = tree["metadata"]["name"], manager_of(tree)
        container = msgspec.convert(next(containers(tree)), DeployedContainer)
        wrong: dict[str, str | None] = {}
        for flag in needed_flags(RunMode.ADDON):
            problem, is_known = flag_problem(container, flag)
            if not is_known:
                plan.refuse(site, f"Deployment {key_of(tree)}: {problem}; set it to {flag.value} in `env`")
            elif problem:
                wrong[flag.name] = flag.value
        if not wrong:
            continue
        changes[name] = wrong
        former = site.journal.flags.setdefault(name, {})
        former |= {flag: variable(tree, flag) for flag in wrong if flag not in former}
        lacks, values = f"Deployment {key_of(tree)} lacks flags", _values(manager, wrong)
        if manager.partition(" ")[0] not in {"", "Helm", "istioctl"}:
            plan.refuse(site, f"{lacks}, and {manager} would undo a change by hand. Add {values}")
        elif not site.options.set_flags:
            plan.refuse(site, f"{lacks}. Use --set-istiod-flags, or add {values}")
        else:
            plan.notes.append(f"{site}: so that every later {name} has the flags too, add {values}")
    return changes


def _values(manager: str, flags: Mapping[str, str | None]) -> str:
    tree: Tree = {"env": dict(flags)}
    place = "the values of the chart istiod" + (f" in {manager}" if manager else "")
    if manager.lower().startswith("istio"):  # istioctl, or an operator's IstioRevision
        tree, place = {"spec": {"values": {"pilot": tree}}}, f"the resource that {manager} is made from"
        place = "your IstioOperator file" if manager == "istioctl" else place
    return f"this to {place}:\n{write_yaml([tree], marked=False).rstrip()}"


def former_flags(site: Site) -> Flags:
    """Return the flags that `join` has changed, with the values that it found."""
    changes: Flags = {}
    for tree in site.istio.istiods:
        name = tree["metadata"]["name"]
        former = site.journal.flags.get(name, {})
        if changed := {flag: value for flag, value in former.items() if variable(tree, flag) != value}:
            changes[name] = changed
    return changes


def envoy_network(site: Site) -> str:
    """Return the network name that waypoints and ingress gateways report to istiod."""
    variables = (site.proxy_config or {}).get("spec", {}).get("environmentVariables") or {}
    return str((site.istio.proxy_variables | variables).get(PROXY_NETWORK, ""))


def plan_network(plan: Plan, site: Site) -> None:
    """Give Envoys a network name. Without one, istiod sends them no remote endpoints.

    The mesh itself stays without a network name. After a change of the Namespace's label, each ztunnel would
    skip the waypoints of all Services, and so their policies, until it restarts.
    """
    if envoy_network(site):
        return
    network = site.journal.network
    if site.proxy_config:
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

    async def run() -> None:
        await site.cluster.client.apply(PROXY_CONFIG, manifest, manager=MANAGER)

    title = f"Create ProxyConfig {NAME}, which puts waypoints and ingress gateways on network {network}"
    plan.add(site, title, NO_EFFECT, run, "istiod", "gateways")


def plan_no_network(plan: Plan, site: Site) -> None:
    async def run() -> None:
        await site.cluster.client.delete(PROXY_CONFIG, site.istio.root_namespace, NAME)

    if site.proxy_config and site.proxy_config["metadata"]["name"] == NAME:
        plan.add(site, f"Delete ProxyConfig {NAME}", NO_EFFECT, run, "istiod", "gateways")
