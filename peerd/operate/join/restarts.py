"""Restarts istiod and the proxies after a change, or waits until the proxies have renewed."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from functools import partial

from peerd.gateway.pod_settings import go_seconds
from peerd.kube.base import ApiError
from peerd.kube.resources import DAEMON_SET, DEPLOYMENT, POD, Resource
from peerd.model import keys
from peerd.operate.apply import MANAGER
from peerd.operate.check.facts import containers, variable
from peerd.operate.errors import NotDoneError
from peerd.operate.install.readiness import unready_workload
from peerd.operate.install.running_istio import distributed_roots, read_ca
from peerd.operate.join.istiod import INGRESS, MULTI_NETWORK, Flags
from peerd.operate.join.roots import by_key
from peerd.operate.join.site import NO_EFFECT, Plan, Site
from peerd.operate.times import age, moment
from peerd.operate.trees import Tree, annotation, key_of, label

_RESTARTED = "kubectl.kubernetes.io/restartedAt"  # deployment tools leave this annotation alone
_LIFETIME, _DAY = "SECRET_TTL", 86_400
_RENEWED = 13 / 24  # proxies renew at about half of a certificate's lifetime
_CLOSES = "new connections work; OPEN CONNECTIONS through them END when the old Pods stop"


def plan_istiod(plan: Plan, site: Site, flags: Flags) -> None:
    run = partial(_restart_istiod, site, flags)
    effect = "none fails; proxies keep their configuration and reconnect"
    if changes := {name: value for each in flags.values() for name, value in each.items()}:
        words = (
            f"without {name}" if value is None else f"with {name}={value}" for name, value in changes.items()
        )
        if changes.get(INGRESS, "true") != "true":
            effect += ". Ingress gateways then call no other network, as before `join`"
        if changes.get(MULTI_NETWORK) == "true":
            if site.remote_secrets:
                effect = "those of sidecars through a remote secret FAIL, unless the Service is global"
            effect += ". Your own WorkloadEntries on other networks then count only for global Services"
        plan.add(site, f"Restart istiod {', '.join(words)}", effect, run, "istiod")
    elif "istiod" in plan.stale(site):
        plan.add(site, "Restart istiod", effect, run)


def plan_proxies(plan: Plan, site: Site, *, adds_trust: bool) -> None:
    stale = plan.stale(site)
    if "ztunnels" in stale and not site.options.restart:
        if adds_trust:
            plan.add(site, f"Wait until all {renewal(site)}", NO_EFFECT, partial(_await_renewal, site))
    elif "ztunnels" in stale:
        for tree in site.istio.ztunnels:
            if tree["spec"].get("updateStrategy", {}).get("type") == "OnDelete":
                plan.refuse(site, f"DaemonSet {key_of(tree)} has the strategy OnDelete; use --no-restart")
        title = "Restart the ztunnels, so that they get the roots (--no-restart avoids this)"
        room = "Each node needs room for a second ztunnel, or Kubernetes evicts other Pods"
        plan.add(site, title, f"{_CLOSES}. {room}", partial(_restart_ztunnels, site))
        stale.add("gateways")
    if "gateways" in stale:
        plan.add(site, "Restart waypoints and ingress gateways", _CLOSES, partial(_restart_gateways, site))


async def _restart_istiod(site: Site, flags: Flags) -> None:
    for tree in site.istio.istiods:
        await _restart(site, DEPLOYMENT, tree, flags.get(tree["metadata"]["name"]))
    await site.until(partial(_unfinished, site, DEPLOYMENT, site.istio.istiods))
    await site.until(partial(_roots_differ, site))
    site.journal.stale.discard("istiod")
    site.journal.served_since = time.time()
    await site.note()


async def _roots_differ(site: Site) -> str:
    ca = site.ca and await read_ca(site.cluster, site.istio.namespace)
    served = by_key(await distributed_roots(site.cluster, site.istio.namespace))
    if ca and served.keys() != by_key(ca.bundle.roots).keys():
        return f"istiod does not hand out the roots of Secret {key_of(ca.secret)}; see its log"
    return ""


async def _restart_ztunnels(site: Site) -> None:
    for tree in site.istio.ztunnels:
        await _restart(site, DAEMON_SET, tree)
    await site.until(partial(_unfinished, site, DAEMON_SET, site.istio.ztunnels))
    site.journal.stale.discard("ztunnels")
    site.journal.stale.add("gateways")  # they need the roots too
    await site.note()


async def _restart_gateways(site: Site) -> None:
    """These belong to tenants, so one that fails must not stop the command."""
    restarted: dict[Resource, list[Tree]] = {DEPLOYMENT: [], DAEMON_SET: []}
    for resource, trees in restarted.items():
        for tree in filter(_is_gateway, await site.cluster.client.list(resource)):
            try:
                await _restart(site, resource, tree)
            except ApiError as error:
                site.options.say(f"  warning: {error}; restart it yourself")
                continue
            status = tree.get("status", {})
            if tree["spec"].get("updateStrategy", {}).get("type") == "OnDelete":
                site.options.say(f"  warning: {key_of(tree)} has the strategy OnDelete; delete its Pods")
            elif status.get("availableReplicas") or status.get("numberAvailable"):
                trees.append(tree)
    for resource, trees in restarted.items():
        try:
            await site.until(partial(_unfinished, site, resource, trees))
        except NotDoneError as error:
            site.options.say(f"  warning: {error}; its old Pods keep their old roots and network")
    site.journal.stale.discard("gateways")
    await site.note()


def _is_gateway(tree: Tree) -> bool:
    is_injected = annotation(tree["spec"]["template"], "inject.istio.io/templates") == "gateway"
    is_managed = label(tree, keys.GATEWAY_MANAGED).startswith("istio.io-")
    of_istioctl = label(tree, "operator.istio.io/component") in {"IngressGateways", "EgressGateways"}
    # peerd's own gateway follows the roots while it runs.
    return (is_injected or is_managed or of_istioctl) and not label(tree, keys.GENERATED_LABEL)


async def _restart(
    site: Site, resource: Resource, tree: Tree, flags: Mapping[str, str | None] | None = None
) -> None:
    """The annotation has the time of the change, so a second run does not restart again."""
    client, place = site.cluster.client, (resource, tree["metadata"]["namespace"], tree["metadata"]["name"])
    template: Tree = {"metadata": {"annotations": {_RESTARTED: site.journal.changed_at}}}
    patch: Tree = {"spec": {"template": template}}
    if flags:
        now = await client.get(*place) or tree
        first, *others = containers(now)
        env = {each["name"]: each for each in first["env"]}
        env |= {name: {"name": name, "value": value} for name, value in flags.items()}
        first["env"] = [each for name, each in env.items() if flags.get(name, "") is not None]
        template["spec"] = {"containers": [first, *others]}
        patch["metadata"] = {"resourceVersion": now["metadata"]["resourceVersion"]}
    await client.merge(*place, patch, manager=MANAGER)


async def _unfinished(site: Site, resource: Resource, workloads: Sequence[Tree]) -> str:
    """Say why a rollout is not over. A stopping Pod counts, because it still serves with its old roots."""
    client = site.cluster.client
    for each in workloads:
        namespace = each["metadata"]["namespace"]
        if tree := await client.get(resource, namespace, each["metadata"]["name"]):
            selector = ",".join(map("=".join, tree["spec"]["selector"].get("matchLabels", {}).items()))
            pods = [pod | {"kind": POD.kind} for pod in await client.list(POD, namespace, labels=selector)]
            for unready in unready_workload(tree, pods):
                return f"{unready.what} is not ready: {unready.why}"
            for pod in pods:
                if "deletionTimestamp" in pod["metadata"]:
                    return f"Pod {key_of(pod)} has not stopped"
    return ""


def renewal(site: Site) -> str:
    return f"proxies have renewed their certificates, {age(_renewal_seconds(site))} after istiod's restart"


def note_renewal(site: Site) -> None:
    """Proxies that have got the roots with new certificates need no restart any more."""
    journal = site.journal
    if "istiod" not in journal.stale and time.time() > journal.served_since + _renewal_seconds(site):
        journal.stale.discard("ztunnels")


def _renewal_seconds(site: Site) -> float:
    lifetimes = [variable(tree, _LIFETIME) for tree in site.istio.ztunnels]
    lifetimes.append(site.istio.proxy_variables.get(_LIFETIME))
    return _RENEWED * max(go_seconds(each or "") or _DAY for each in lifetimes)


async def _await_renewal(site: Site) -> None:
    now, end = time.time(), site.journal.served_since + _renewal_seconds(site)
    if end - now > site.options.patience:
        raise NotDoneError(f"{site.cluster}: its proxies have the new roots at {moment(end + 60, now)}")
    await asyncio.sleep(end - now)
    site.journal.stale.discard("ztunnels")
    await site.note()
