"""The first step: is the caller in the mesh?"""

from peerd.derive.local.pod_facts import pod_uid
from peerd.explain.facts import Call, Tree, dig
from peerd.explain.records import behind_ztunnel, identity_of
from peerd.explain.steps import Result, Step, StepKind, failure, step_of
from peerd.explain.view import View
from peerd.model.address import NetworkMode, TunnelProtocol, Workload
from peerd.model.identity import SpiffeId
from peerd.model.keys import DATAPLANE_MODE, GATEWAY_MANAGED
from peerd.model.problems.calls import CallProblem
from peerd.model.record import Record


class Caller(Record, frozen=True):
    """Who opens a connection. Without a `workload.name`, it is any Pod in the mesh."""

    workload: Workload
    identity: SpiffeId | None  # None: it is outside the mesh. An empty trust domain is unknown
    address: bytes | None  # as the callee sees it; None: that of a gateway
    is_dropped: bool = False  # a NetworkPolicy on the way here drops its connection

    @classmethod
    def of(cls, workload: Workload, view: View) -> Caller:
        identity = identity_of(workload)
        if view.from_objects:
            identity = SpiffeId("", identity.namespace, identity.service_account)
        return cls(workload, identity, next(iter(workload.addresses), None))


def find_caller(call: Call, home: View) -> tuple[Caller | None, Step]:
    """Return the caller, or None if the call cannot be followed."""
    if not call.pod:
        anybody = Workload("", "", call.namespace, network=home.served.network, cluster_id=home.cluster)
        return Caller.of(anybody, home), home.step(StepKind.CALLER, Result.OK, "a Pod in the mesh calls")
    name, pod = f"Pod {call.namespace}/{call.pod}", home.objects.get("Pod", call.namespace, call.pod)
    workload = home.records.workloads.get(pod_uid(home.cluster, call.namespace, call.pod))
    phase = dig(pod, "status", "phase")
    if workload is None and pod is not None and phase != "Running":
        return None, home.fails(StepKind.CALLER, CallProblem.CallerNotRunning.of(name, phase))
    if workload is None:
        diagnostic = failure(CallProblem.CallerUnknown.of(name, call.namespace), is_sure=False)
        return None, step_of(diagnostic, StepKind.CALLER, home.cluster)
    return _known(name, workload, home)


def _known(name: str, workload: Workload, home: View) -> tuple[Caller | None, Step]:
    is_managed = dig(home.pod(workload), "metadata", "labels", GATEWAY_MANAGED)
    is_gateway = is_managed and not behind_ztunnel(workload)
    if is_gateway or home.has_sidecar(workload):
        what = "is a gateway" if is_gateway else "has a sidecar"
        text = f"{name} {what}, and istiod decides where its calls go"
        return None, home.step(StepKind.CALLER, Result.UNKNOWN, text, "see `istioctl proxy-config`")
    if workload.tunnel_protocol is TunnelProtocol.NONE:
        problem = CallProblem.CallerOutsideMesh.of(name, *_outside_mesh(workload, home))
        return Caller(workload, None, workload.addresses[0]), home.warns(StepKind.CALLER, problem)
    if home.lacks_ztunnel(workload.node):
        return None, home.fails(StepKind.CALLER, CallProblem.NoZtunnelOnNode.of(workload.node, name))
    caller = Caller.of(workload, home)
    who = f"service account {identity_of(workload).service_account}" if home.from_objects else caller.identity
    return caller, home.step(StepKind.CALLER, Result.OK, f"{name} is in the mesh, as {who}")


def _outside_mesh(workload: Workload, view: View) -> tuple[str, str]:
    """Return why a workload is outside the mesh, as the end of a sentence, and the fix."""
    pod: Tree | None = view.pod(workload)
    if workload.network_mode is NetworkMode.HOST_NETWORK:
        return "is on the host's network, which cannot be in the mesh", "run it without hostNetwork"
    if "//Pod/" not in workload.uid:
        return "is not a Pod, and has no ztunnel", "connect it with `peerd machine`, or call from a Pod"
    if own := dig(pod, "metadata", "labels", DATAPLANE_MODE):
        if own != "ambient":
            return f"is outside the mesh by its label {DATAPLANE_MODE}={own}", "remove that label"
    elif pod is None or view.inherited(pod, "labels", DATAPLANE_MODE) != "ambient":
        namespace, label = workload.namespace, f"{DATAPLANE_MODE}=ambient"
        if pod is None or not view.objects.has("Namespace", namespace):
            return "is outside the mesh", f"check that namespace {namespace} has the label {label}"
        return "is outside the mesh", f"label namespace {namespace} {label}"
    return (
        "is labelled for the mesh, but istio-cni has not added it",
        f"see istio-cni on node {workload.node}",
    )
