"""Why a cluster has no endpoint that a call could use."""

from collections.abc import Iterator

from peerd.explain.caller import outside_mesh
from peerd.explain.facts import Tree, condition, dig
from peerd.explain.hops import listed
from peerd.explain.records import own_port
from peerd.explain.view import View
from peerd.model.address import LoadBalancing, Mode, Service, TunnelProtocol
from peerd.model.record import Record


class Lack(Record, frozen=True):
    """A cause and its fix. It is `vague` if there are simply no Pods, which may well be meant."""

    text: str
    fix: str
    vague: bool = False


def lack_of(service: Service, port: int, view: View, *, from_afar: bool) -> Lack:
    """Say why *view* has no endpoint for a port of *service*. A caller *from_afar* is in another cluster."""
    return next(_lacks(service, port, view, from_afar=from_afar))


def _lacks(service: Service, port: int, view: View, *, from_afar: bool) -> Iterator[Lack]:
    what = f"Service {service.namespace}/{service.name}"
    tree = view.objects.get("Service", service.namespace, service.name)
    ready = [each for each in view.records.ready(service) if each.cluster_id == view.cluster]
    with_port = [each for each in ready if own_port(service, each, port) is not None]
    if ready and not with_port:
        targets = {each["port"]: each.get("targetPort") for each in dig(tree, "spec", "ports") or ()}
        if isinstance(name := targets.get(port), str):
            text = f"{what} has the targetPort {name!r}, but no container of its Pods has a port of that name"
            yield Lack(text, "name the container's port so, or write its number as targetPort")
        yield Lack(f"no Pod of {what} has a port behind port {port}", "correct the Service's ports")
    for workload in with_port if from_afar else ():
        if workload.tunnel_protocol is TunnelProtocol.NONE:
            text, fix = outside_mesh(workload, view)
            yield Lack(f"other clusters cannot reach {workload.name}, because it {text}", fix)
        if workload.native_tunnel:
            text = f"other clusters cannot reach {workload.name}, because it has a sidecar"
            yield Lack(text, "put a waypoint in front of the Service, or use ambient")
    if with_port and (service.load_balancing or LoadBalancing()).mode is Mode.STRICT:
        text = f"{what} has internalTrafficPolicy Local, and no ready Pod on the caller's node"
        yield Lack(text, "run a Pod on that node, or remove the field")
    if with_port:
        yield Lack(f"{what} has ready Pods, but they are not offered yet", "try again", vague=True)
    if tree is not None and view.objects.has("Pod", service.namespace):
        yield from _of_selector(what, tree, view)
    if unready := [each.name for each in view.records.members(service) if each.cluster_id == view.cluster]:
        yield Lack(f"no endpoint of {what} is ready ({listed(unready)})", "see their Events and logs")
    yield Lack(f"{what} has no endpoint", "check its selector and its Pods", vague=True)


def _of_selector(what: str, service: Tree, view: View) -> Iterator[Lack]:
    namespace, selector = service["metadata"]["namespace"], dig(service, "spec", "selector")
    if not selector:
        yield Lack(f"{what} has no selector and no ready endpoint", "give it a selector", vague=True)
    pods = [pod for pod in view.objects.of("Pod", namespace) if dig(pod, "status", "phase") != "Succeeded"]
    if selected := [
        pod for pod in pods if selector.items() <= (dig(pod, "metadata", "labels") or {}).items()
    ]:
        name = selected[0]["metadata"]["name"]
        text = f"no Pod of {what} is ready ({name} {_state(selected[0])})"
        yield Lack(text, f"see `kubectl describe pod {name} -n {namespace}`")
    written = ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
    yield Lack(f"the selector {written} of {what} matches no Pod", "correct it, or start Pods", vague=True)


def _state(pod: Tree) -> str:
    if dig(pod, "metadata", "deletionTimestamp"):
        return "is stopping"
    if (scheduled := condition(pod, "PodScheduled")).get("status") == "False":
        return f"has no node: {scheduled.get('reason', 'Pending')}"
    for container in dig(pod, "status", "containerStatuses") or ():
        if reason := dig(container, "state", "waiting", "reason") or dig(
            container, "state", "terminated", "reason"
        ):
            return f"is in state {reason}"
    phase = dig(pod, "status", "phase")
    return "fails its readiness check" if phase == "Running" else f"is {phase}"
