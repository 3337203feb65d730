"""Waits until the workloads of Helm releases are ready, and says why they are not."""

import asyncio
import shlex
import time
from collections.abc import Callable, Iterator, Sequence

from peerd.explain.unready import why_unready
from peerd.model import keys
from peerd.model.record import Record
from peerd.operate.errors import NotDoneError
from peerd.operate.plan.steps import Release, Wait
from peerd.operate.plan.tools import GATEWAYS, Tools
from peerd.operate.trees import Tree, annotation, argument, conditions, containers, is_ready, key_of, label

_PAUSE_SECONDS = 2
_PULL_SECONDS = 45  # the kubelet tries three times meanwhile
_QUOTA_SECONDS = 30  # peerd replaces an outdated status meanwhile
_NODE_PORTS = (
    "write `values: {peering: {eastwest: {dataplaneServiceTypes: [nodeport]}}}` into the install file"
)
_BALANCER_QUOTA = "services.loadbalancers"


class Unready(Record, frozen=True):
    """An object that is not ready, and why."""

    what: str
    why: str
    lacks_image: bool = False
    lacks_balancer: bool = False

    def __str__(self) -> str:
        return f"{self.what} is not ready: {self.why}"


def wait(
    awaited: Sequence[Release],
    tools: Tools,
    node_ports: str = _NODE_PORTS,
    say: Callable[[str], None] | None = None,
) -> Wait:
    """Return the wait for these releases. An image that cannot be pulled ends it early, and so does a quota.

    *node_ports* is the fix for a cluster without load balancers. Nothing tells a missing one from a slow one,
    so the wait goes on, but *say* gets that fix at once.
    """
    could_pull, refused_since, has_told = 0.0, 0.0, False

    async def obstacle() -> str:
        nonlocal could_pull, refused_since, has_told
        try:
            found = await asyncio.to_thread(lambda: list(_look(awaited, tools)))
        except NotDoneError as error:
            found = [Unready("the cluster", str(error))]
        text = "\n".join(map(str, found))
        if any(unready.lacks_balancer for unready in found):
            advice = f"If the cluster has no load balancers, {node_ports}"
            text += f". {advice}"
            refused_since = (refused_since or time.monotonic()) if _BALANCER_QUOTA in text else 0.0
            if refused_since and time.monotonic() - refused_since >= _QUOTA_SECONDS:
                raise NotDoneError(text)
            if say and not has_told:
                say(f"  Waiting for a load balancer. {advice}")
                has_told = True
        if not could_pull or not any(unready.lacks_image for unready in found):
            could_pull = time.monotonic()
        if time.monotonic() - could_pull >= _PULL_SECONDS:
            raise NotDoneError(text)
        return text

    return Wait(obstacle, "".join(_command(release, tools) for release in awaited), _PAUSE_SECONDS)


def _command(release: Release, tools: Tools) -> str:
    """Return how a printed script waits. It cannot say why something is not ready."""
    where = f"--namespace {release.namespace} --timeout 5m"
    if release.name == "istio-base":
        return ""
    if release.name != "peering":
        revision = release.values.get("revision") if release.name == "peerd" else ""
        selector = f"app.kubernetes.io/instance={release.name}" + (f"-{revision}" if revision else "")
        return f"{tools.kubectl} rollout status deployments,daemonsets --selector {selector} {where}\n"
    gateway = release.values["eastwest"]
    name = shlex.quote(str(gateway.get("name", "istio-eastwest")))
    wait = f"{tools.kubectl} wait {GATEWAYS} {name} --for condition=Programmed {where}\n"
    return wait if gateway.get("create") else ""


def _look(awaited: Sequence[Release], tools: Tools) -> Iterator[Unready]:
    for namespace in dict.fromkeys(each.namespace for each in awaited):
        trees = tools.items(f"deployments,daemonsets,pods,events,{GATEWAYS}", namespace)
        names = {each.name for each in awaited if each.namespace == namespace}
        yield from unready(trees, names)


def unready(trees: Sequence[Tree], names: set[str]) -> Iterator[Unready]:
    """Judge the objects of the releases *names*. *trees* are the objects of one namespace."""
    ours = [tree for tree in trees if annotation(tree, "meta.helm.sh/release-name") in names]
    workloads = [tree for tree in ours if tree["kind"] in {"Deployment", "DaemonSet"}]
    for workload in workloads:
        yield from unready_workload(workload, trees)
    image = next(filter(None, (argument(tree, "--gateway-image") for tree in workloads)), "")
    for tree in ours:
        if image and tree["kind"] == "Gateway" and tree["spec"]["gatewayClassName"] == "istio-eastwest":
            yield from _gateway(tree, image, trees)


def _gateway(gateway: Tree, image: str, trees: Sequence[Tree]) -> Iterator[Unready]:
    """Yield why a gateway is not ready.

    The gateway's Deployment comes from peerd, which after an upgrade must first put *image* there.
    """
    # After a switch to node ports, the status still tells of the load balancer for a moment.
    needs_balancer = gateway["metadata"]["annotations"].get(keys.SERVICE_TYPE.name) != "nodeport"
    accepted = conditions(gateway).get("Accepted", {})
    if accepted.get("status") == "False":
        why = accepted.get("message", "is not accepted")
        yield Unready(_name(gateway), why, lacks_balancer=needs_balancer and _BALANCER_QUOTA in why)
        return
    deployments = [
        tree
        for tree in trees
        if tree["kind"] == "Deployment"
        and label(tree, keys.GATEWAY_NAME) == gateway["metadata"]["name"]
        and any(each["image"] == image for each in containers(tree))
    ]
    if not deployments:
        yield Unready(_name(gateway), f"has no Deployment with the image {image}; see peerd's log")
    elif found := list(unready_workload(deployments[0], trees)):
        yield from found
    elif not gateway.get("status", {}).get("addresses"):
        yield Unready(_name(gateway), "has no address", lacks_balancer=needs_balancer)


def unready_workload(workload: Tree, trees: Sequence[Tree]) -> Iterator[Unready]:
    status = workload.get("status", {})
    if workload["kind"] == "DaemonSet":
        wanted = present = status.get("desiredNumberScheduled", 0)
        new, ready = status.get("updatedNumberScheduled", 0), status.get("numberAvailable", 0)
    else:
        wanted, present = workload["spec"]["replicas"], status.get("replicas", 0)
        new, ready = status.get("updatedReplicas", 0), status.get("availableReplicas", 0)
    is_seen = status.get("observedGeneration", 0) >= workload["metadata"]["generation"]
    # With OnDelete, old Pods stay until somebody deletes them.
    is_manual = workload["spec"].get("updateStrategy", {}).get("type") == "OnDelete"
    if is_seen and ready >= wanted and (is_manual or new == present):
        return
    selector = workload["spec"]["selector"].get("matchLabels", {}).items()
    pods = [
        tree
        for tree in trees
        if tree["kind"] == "Pod"
        and selector <= tree["metadata"].get("labels", {}).items()
        and "deletionTimestamp" not in tree["metadata"]
        and not is_ready(tree)
    ]
    spec = workload["spec"]["template"]["spec"]
    images = {each["image"] for key in ("initContainers", "containers") for each in spec.get(key, ())}
    pods.sort(key=lambda pod: pod["metadata"].get("creationTimestamp", ""), reverse=True)
    for pod in pods[:1]:
        yield Unready(_name(workload), *why_not_ready(pod, images, trees))
        return
    refusal = conditions(workload).get("ReplicaFailure", {}).get("message") or _last_warning(workload, trees)
    yield Unready(_name(workload), refusal or f"{min(new, ready)} of {wanted} Pods are up to date and ready")


def why_not_ready(pod: Tree, images: set[str], trees: Sequence[Tree]) -> tuple[str, bool]:
    """Say why *pod* is not ready, and whether one of *images* cannot be pulled."""
    state = why_unready(pod, _last_warning(pod, trees))
    if state.missing_image:  # all Pods of the workload lack it
        return state.text, state.missing_image in images
    return f"Pod {pod['metadata']['name']} {state.text}", False


def _last_warning(about: Tree, trees: Sequence[Tree]) -> str:
    events = [
        tree
        for tree in trees
        if tree["kind"] == "Event"
        and tree.get("type") == "Warning"
        and tree["involvedObject"].get("uid") == about["metadata"]["uid"]
    ]
    return (
        str(max(events, key=lambda each: each.get("lastTimestamp") or "").get("message", ""))
        if events
        else ""
    )


def _name(tree: Tree) -> str:
    return f"{tree['kind']} {key_of(tree)}"
