"""Restarts istiod and the proxies after a change, or waits until the proxies have renewed."""

import time
from collections.abc import Mapping, Sequence
from copy import deepcopy
from datetime import UTC, datetime
from functools import partial

from peerd.kube.base import NOT_FOUND
from peerd.kube.resources import DAEMON_SET, DEPLOYMENT, POD, WORKLOAD_ENTRY, Resource
from peerd.model import keys
from peerd.model.generated import GENERATED_VALUE
from peerd.model.istio_faults import DEAF_AFTER_REMOVAL, READY_TOO_EARLY, RELEASES_PAGE
from peerd.model.key_values import split_list
from peerd.model.units import parse_duration
from peerd.operate.check.istio_releases import RETIRED_REGISTRIES, has_fault, image_of
from peerd.operate.errors import TooEarlyError
from peerd.operate.install.readiness import unready_workload
from peerd.operate.install.running_istio import distributed_roots, read_ca
from peerd.operate.join.istiod import INGRESS, MULTI_NETWORK, Flags
from peerd.operate.join.journal import Part
from peerd.operate.join.linking import read_links, trusted_namespaces
from peerd.operate.join.roots import by_key, own_roots
from peerd.operate.join.site import NO_EFFECT, Other, Plan, Site
from peerd.operate.plan.steps import Action, Later, Pause, Try, Wait, Write, patch
from peerd.operate.times import age, moment, seconds_of
from peerd.operate.trees import Tree, annotation, containers, key_of, label, variable

_RESTARTED = "kubectl.kubernetes.io/restartedAt"  # deployment tools leave this annotation alone
_LIFETIME, _DAY = "SECRET_TTL", 86_400
_RENEWED = 13 / 24  # proxies renew at about half of a certificate's lifetime
CLOSES = "new connections work; OPEN CONNECTIONS through them END when the old Pods stop"


async def plan_istiod(plan: Plan, site: Site, flags: Flags) -> None:
    if not flags and "istiod" not in plan.stale(site):
        return
    _note_retired_registry(plan, site)
    words = (
        f" without {name}" if value is None else f" with {name}={value}"
        for name, value in _all(flags).items()
    )
    plan.add(
        site,
        f"Restart istiod{','.join(words)}",
        await effect_of_istiod(site, flags),
        *restart_istiod(site, flags, plan.made_at if flags else plan.changed_at(site)),
        _done(site, "istiod"),
        stale=("istiod",) if flags else (),
    )


async def plan_after_removal(plan: Plan, site: Site) -> None:
    if site.journal.lost_cluster:
        title = f"Restart istiod once more\nIn this release, {DEAF_AFTER_REMOVAL.text}"
        restart = restart_istiod(site, {}, datetime.now(UTC).isoformat())
        plan.add(site, title, await effect_of_istiod(site, {}), *restart, site.note(lost_cluster=False))


def _note_retired_registry(plan: Plan, site: Site) -> None:
    images = map(image_of, (*site.istio.istiods, *site.istio.ztunnels))
    if image := next((image for image in images if image.startswith(RETIRED_REGISTRIES)), ""):
        plan.notes.append(
            f"{site}: new Pods may fail to pull {image}, because Istio announced the end of that registry for"
            " December 2026; first set the hub docker.io/istio in the values of Istio's charts"
        )


def _all(flags: Flags) -> dict[str, str | None]:
    return {name: value for of_one in flags.values() for name, value in of_one.items()}


async def effect_of_istiod(site: Site, flags: Flags) -> str:
    """Say which calls fail when istiod restarts with these *flags*."""
    changes, harms = _all(flags), []
    if any(map(_may_stop_all, site.istio.istiods)):
        harms.append(
            "those of new Pods FAIL meanwhile, because istiod's rollout strategy keeps no Pod running"
        )
    if changes.get(INGRESS, "true") != "true":
        harms.append("ingress gateways then call no other network, as before `join`")
    if changes.get(MULTI_NETWORK) == "true":
        if site.remote_secrets:
            harms.append("those of sidecars through a remote secret FAIL, unless the Service is global")
        own = f"{keys.GENERATED_LABEL}!={GENERATED_VALUE}"
        entries = await site.cluster.client.list(WORKLOAD_ENTRY, labels=own, empty_on={NOT_FOUND})
        if far := [
            tree for tree in entries if tree["spec"].get("network", "") not in {"", site.istio.network}
        ]:
            harms.append(
                f"those to WorkloadEntries on other networks, such as {key_of(far[0])}, FAIL, unless the"
                " Service is global"
            )
    if site.peerd or site.remote_secrets:
        if any(has_fault(tree, READY_TOO_EARLY) for tree in site.istio.istiods):
            harms.append(
                "with many global Services, those to other clusters can fail for some seconds"
                f" ({RELEASES_PAGE})"
            )
        elif not harms:
            return "none fails, if the new istiod reads the other clusters in time (docs/platform/sizing.md)"
    return "; ".join(harms) or "none fails; proxies keep their configuration and reconnect"


def _may_stop_all(deployment: Tree) -> bool:
    strategy = deployment["spec"].get("strategy", {})
    most = strategy.get("rollingUpdate", {}).get("maxUnavailable", 0)
    is_all = most >= deployment["spec"]["replicas"] > 0 if isinstance(most, int) else most == "100%"
    return bool(is_all or strategy.get("type") == "Recreate")


async def plan_own_gateways(plan: Plan, site: Site, lost: Sequence[str]) -> None:
    """End the open tunnels and peering sessions of clusters whose root is gone; they outlive it."""
    names = " and ".join(lost)
    client, ours = site.cluster.client, f"{keys.GENERATED_LABEL}={GENERATED_VALUE}"
    trees = [
        tree
        for namespace in sorted(trusted_namespaces(site))
        for tree in await client.list(DEPLOYMENT, namespace, labels=ours)
    ]
    if not (trees and site.options.restart):
        plan.notes.append(f"{site}: open tunnels of {names} stay until you restart the east-west gateway")
        return
    plan.add(
        site,
        f"Restart the Pods of peerd's gateway, which ends the open tunnels of {names}",
        CLOSES,
        *(_restart(site, DEPLOYMENT, tree, plan.changed_at(site)) for tree in trees),
        Wait(partial(_unfinished, site, DEPLOYMENT, trees)),
    )


def plan_proxies(plan: Plan, sites: Sequence[Site], *, adds_trust: bool) -> None:
    for site in sites:
        if "ztunnels" in plan.stale(site) and site.options.restart and site.istio.ztunnels:
            _plan_ztunnels(plan, site)
        elif "ztunnels" in plan.stale(site) and site.options.restart:
            plan.chores.append(
                f"{site}: restart the Pods with a sidecar{' before you share a Service' * adds_trust}. They"
                f" keep the former roots until all {renewal(site)}"
            )
        elif "ztunnels" in plan.stale(site) and adds_trust:
            plan.add(site, f"Wait until all {renewal(site)}", NO_EFFECT, Later(partial(_await_renewal, site)))
    for site in sites:
        if "gateways" in plan.stale(site) or ("ztunnels" in plan.stale(site) and site.options.restart):
            restart = Later(partial(_restart_gateways, site))
            done = [_done(site, "gateways")]
            if site.options.restart and not site.istio.ztunnels:
                done.append(_done(site, "ztunnels"))  # without ztunnels, no other step records this
            plan.add(site, "Restart waypoints and ingress gateways", CLOSES, restart, *done)


def _plan_ztunnels(plan: Plan, site: Site) -> None:
    for tree in filter(_is_manual, site.istio.ztunnels):
        plan.refuse(site, f"DaemonSet {key_of(tree)} has the strategy OnDelete; use --no-restart")
    plan.add(
        site,
        "Restart the ztunnels, so that they get the roots (--no-restart avoids this)",
        f"{CLOSES}, and one that opens at that moment may be reset. Each node needs room for a second"
        " ztunnel, or Kubernetes evicts other Pods",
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


def restart_istiod(site: Site, flags: Flags, changed_at: str) -> list[Action]:
    def restart(tree: Tree) -> Write:
        return _restart(site, DEPLOYMENT, tree, changed_at, flags.get(tree["metadata"]["name"]))

    async def from_live(tree: Tree) -> list[Write]:
        """Return the write that restarts a Deployment.

        A patch replaces all containers, so it must start from the latest ones.
        """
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
        for tree in filter(is_gateway, await site.cluster.client.list(resource)):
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


def is_gateway(tree: Tree) -> bool:
    templates = annotation(tree["spec"]["template"], "inject.istio.io/templates")
    is_injected = "gateway" in split_list(templates)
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
            pods = await pods_of(site, tree)
            for unready in unready_workload(tree, pods):
                return str(unready)
            for pod in pods:
                if "deletionTimestamp" in pod["metadata"]:
                    return f"Pod {key_of(pod)} has not stopped"
    return ""


async def pods_of(site: Site, workload: Tree) -> list[Tree]:
    selector = ",".join(map("=".join, workload["spec"]["selector"].get("matchLabels", {}).items()))
    pods = await site.cluster.client.list(POD, workload["metadata"]["namespace"], labels=selector)
    return [pod | {"kind": POD.kind} for pod in pods]


def renewal(site: Site) -> str:
    return f"proxies have renewed their certificates, {age(_renewal_seconds(site))} after istiod's restart"


async def note_stale(plan: Plan, site: Site, others: Sequence[Other]) -> None:
    """Bring the journal up to date: proxies may have renewed, and a tool may have added a root."""
    journal = site.journal
    if "istiod" not in journal.stale and time.time() > journal.served_since + _renewal_seconds(site):
        journal.stale.discard("ztunnels")
    if stale := await without_roots(site, others) - journal.stale:
        journal.stale |= stale
        journal.changed_at, journal.served_since = plan.made_at, site.istio.roots_changed


async def without_roots(site: Site, others: Sequence[Other]) -> set[Part]:
    """Return the parts that may lack the root of a new peer, although somebody else has added it."""
    linked = {link.cluster for link in await read_links(site)}
    theirs = {key for other in others if other.name not in linked for key in own_roots(other)} - own_roots(
        site
    ).keys()
    served, changed = by_key(site.istio.roots), site.istio.roots_changed
    if site.ca and theirs.intersection(by_key(site.ca.bundle.roots)).difference(served):
        return {"istiod", "ztunnels"}
    if theirs.isdisjoint(served) or changed <= max(
        site.journal.served_since, time.time() - _renewal_seconds(site)
    ):
        return set()
    pods = [pod for tree in site.istio.ztunnels for pod in await pods_of(site, tree)]
    states = (
        status.get("state", {})
        for pod in pods
        for status in pod.get("status", {}).get("containerStatuses", ())
    )
    if any(seconds_of(state["running"]["startedAt"]) < changed for state in states if "running" in state):
        return {"ztunnels"}
    return {"gateways"} if site.options.restart else set()  # tenants' Pods must not decide the plan


def _renewal_seconds(site: Site) -> float:
    lifetimes = [variable(tree, _LIFETIME) for tree in site.istio.ztunnels]
    lifetimes.append(site.istio.proxy_variables.get(_LIFETIME))
    return _RENEWED * max(parse_duration(each or "", as_go=True) or _DAY for each in lifetimes)


async def _await_renewal(site: Site) -> list[Action]:
    now, end = time.time(), site.journal.served_since + _renewal_seconds(site)
    if end - now > site.options.patience:
        raise TooEarlyError(f"{site.cluster}: its proxies have the new roots", moment(end + 60, now))
    return [Pause(end - now), _done(site, "ztunnels")]
