"""Restarts istiod and the proxies after a change, or waits until the proxies have renewed."""

import time
from collections.abc import Mapping, Sequence
from copy import deepcopy
from functools import partial

from peerd.gateway.pod_settings import go_seconds
from peerd.kube.resources import DAEMON_SET, DEPLOYMENT, POD, Resource
from peerd.model import keys
from peerd.operate.check.facts import containers, variable
from peerd.operate.errors import NotDoneError
from peerd.operate.install.readiness import unready_workload
from peerd.operate.install.running_istio import distributed_roots, read_ca
from peerd.operate.join.istiod import INGRESS, MULTI_NETWORK, Flags
from peerd.operate.join.journal import Part
from peerd.operate.join.roots import by_key
from peerd.operate.join.site import NO_EFFECT, Plan, Site
from peerd.operate.plan.steps import Action, Later, Pause, Try, Wait, Write, patch
from peerd.operate.times import age, moment
from peerd.operate.trees import Tree, annotation, key_of, label

_RESTARTED = "kubectl.kubernetes.io/restartedAt"  # deployment tools leave this annotation alone
_LIFETIME, _DAY = "SECRET_TTL", 86_400
_RENEWED = 13 / 24  # proxies renew at about half of a certificate's lifetime
_CLOSES = "new connections work; OPEN CONNECTIONS through them END when the old Pods stop"


def plan_istiod(plan: Plan, site: Site, flags: Flags) -> None:
    actions = _restart_istiod(site, flags, plan.made_at if flags else plan.changed_at(site))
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
        plan.add(site, f"Restart istiod {', '.join(words)}", effect, *actions, stale=("istiod",))
    elif "istiod" in plan.stale(site):
        plan.add(site, "Restart istiod", effect, *actions)


def plan_proxies(plan: Plan, sites: Sequence[Site], *, adds_trust: bool) -> None:
    for site in sites:
        if "ztunnels" in plan.stale(site) and site.options.restart:
            _plan_ztunnels(plan, site)
        elif "ztunnels" in plan.stale(site) and adds_trust:
            plan.add(site, f"Wait until all {renewal(site)}", NO_EFFECT, Later(partial(_await_renewal, site)))
    for site in sites:
        if "gateways" in plan.stale(site) or ("ztunnels" in plan.stale(site) and site.options.restart):
            restart = Later(partial(_restart_gateways, site))
            plan.add(
                site, "Restart waypoints and ingress gateways", _CLOSES, restart, _done(site, "gateways")
            )


def _plan_ztunnels(plan: Plan, site: Site) -> None:
    for tree in filter(_is_manual, site.istio.ztunnels):
        plan.refuse(site, f"DaemonSet {key_of(tree)} has the strategy OnDelete; use --no-restart")
    plan.add(
        site,
        "Restart the ztunnels, so that they get the roots (--no-restart avoids this)",
        f"{_CLOSES}. Each node needs room for a second ztunnel, or Kubernetes evicts other Pods",
        *(_restart(site, DAEMON_SET, tree, plan.changed_at(site)) for tree in site.istio.ztunnels),
        Wait(partial(_unfinished, site, DAEMON_SET, site.istio.ztunnels)),
        _done(site, "ztunnels", "gateways"),  # they need the roots too
    )


def _done(site: Site, part: Part, *still_stale: Part) -> Later:
    async def note() -> None:
        site.journal.stale = site.journal.stale.union(still_stale) - {part}
        if part == "istiod":
            site.journal.served_since = time.time()
        await site.store()

    return Later(note)


def _restart_istiod(site: Site, flags: Flags, changed_at: str) -> list[Action]:
    def restart(tree: Tree) -> Write:
        return _restart(site, DEPLOYMENT, tree, changed_at, flags.get(tree["metadata"]["name"]))

    async def from_live(tree: Tree) -> list[Write]:
        """A patch replaces all containers, so it must start from the latest ones."""
        live = (
            await site.cluster.client.get(DEPLOYMENT, site.istio.namespace, tree["metadata"]["name"]) or tree
        )
        write = restart(live)
        if flags:
            write.tree["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"]
        return [write]

    return [
        *(Later(partial(from_live, tree), like=[restart(tree)]) for tree in site.istio.istiods),
        Wait(partial(_unfinished, site, DEPLOYMENT, site.istio.istiods)),
        Wait(partial(_roots_differ, site)),
        _done(site, "istiod"),
    ]


async def _roots_differ(site: Site) -> str:
    ca = site.ca and await read_ca(site.cluster, site.istio.namespace)
    served = by_key(await distributed_roots(site.cluster, site.istio.namespace))
    if ca and served.keys() != by_key(ca.bundle.roots).keys():
        return f"istiod does not hand out the roots of Secret {key_of(ca.secret)}; see its log"
    return ""


async def _restart_gateways(site: Site) -> list[Action]:
    """Restart those that exist by now. They belong to tenants, so one that fails must not stop the plan."""
    restarts: list[Action] = []
    waits: list[Action] = []
    for resource in (DEPLOYMENT, DAEMON_SET):
        running = []
        for tree in filter(_is_gateway, await site.cluster.client.list(resource)):
            restarts.append(
                Try([_restart(site, resource, tree, site.journal.changed_at)], "; restart it yourself")
            )
            status = tree.get("status", {})
            if _is_manual(tree):
                site.options.say(f"  warning: {key_of(tree)} has the strategy OnDelete; delete its Pods")
            elif status.get("availableReplicas") or status.get("numberAvailable"):
                running.append(tree)
        wait = Wait(partial(_unfinished, site, resource, running))
        waits.append(Try([wait], "; its old Pods keep their old roots and network"))
    return restarts + waits


def _is_manual(tree: Tree) -> bool:
    return bool(tree["spec"].get("updateStrategy", {}).get("type") == "OnDelete")


def _is_gateway(tree: Tree) -> bool:
    is_injected = annotation(tree["spec"]["template"], "inject.istio.io/templates") == "gateway"
    is_managed = label(tree, keys.GATEWAY_MANAGED).startswith("istio.io-")
    of_istioctl = label(tree, "operator.istio.io/component") in {"IngressGateways", "EgressGateways"}
    # peerd's own gateway follows the roots while it runs.
    return (is_injected or is_managed or of_istioctl) and not label(tree, keys.GENERATED_LABEL)


def _restart(
    site: Site, resource: Resource, tree: Tree, changed_at: str, flags: Mapping[str, str | None] | None = None
) -> Write:
    """Return the patch that restarts a workload. It has the time of the change, so it restarts only once."""
    template: Tree = {"metadata": {"annotations": {_RESTARTED: changed_at}}}
    if flags:
        first, *others = containers(deepcopy(tree))
        env = {each["name"]: each for each in first["env"]}
        env |= {name: {"name": name, "value": value} for name, value in flags.items()}
        first["env"] = [each for name, each in env.items() if flags.get(name, "") is not None]
        template["spec"] = {"containers": [first, *others]}
    return patch(site.cluster, resource, tree, {"spec": {"template": template}})


async def _unfinished(site: Site, resource: Resource, workloads: Sequence[Tree]) -> str:
    """Say why a rollout is not over. A stopping Pod counts, because it still serves with its old roots."""
    client = site.cluster.client
    for each in workloads:
        namespace = each["metadata"]["namespace"]
        if tree := await client.get(resource, namespace, each["metadata"]["name"]):
            selector = ",".join(map("=".join, tree["spec"]["selector"].get("matchLabels", {}).items()))
            pods = [pod | {"kind": POD.kind} for pod in await client.list(POD, namespace, labels=selector)]
            for unready in unready_workload(tree, pods):
                return str(unready)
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


async def _await_renewal(site: Site) -> list[Action]:
    now, end = time.time(), site.journal.served_since + _renewal_seconds(site)
    if end - now > site.options.patience:
        raise NotDoneError(f"{site.cluster}: its proxies have the new roots at {moment(end + 60, now)}")
    return [Pause(end - now), _done(site, "ztunnels")]
