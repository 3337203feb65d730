"""Why a cluster has no endpoint that a call could use."""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction

from msgspec.structs import replace

from peerd.explain import waypoint
from peerd.explain.clusters import unseen
from peerd.explain.facts import Share, Tree, condition, dig
from peerd.explain.hostnames import object_of
from peerd.explain.name import CALL_ORDINARY_NAME, closed, misjudged, not_offered
from peerd.explain.records import own_port
from peerd.explain.sharing import Cause, not_shared, spans_clusters, stays_here
from peerd.explain.steps import Result, Step, StepKind, ends_call, failure, step_of
from peerd.explain.unready import why_unready
from peerd.explain.view import View
from peerd.model.address import LoadBalancing, Mode, Service
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.keys import SCOPE, TRUST_DOMAIN
from peerd.model.problems.calls import CHECK, CallProblem
from peerd.model.problems.catalogue import PROBLEMS
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.paths import EXPOSE
from peerd.model.problems.policies import DifferenceProblem
from peerd.model.routing import REFUSALS, SCOPE_RULE_FIX, Reason
from peerd.status.service_conditions import CLOSED, REACHABLE

# How much a cause tells, from most to least.
_CLEAR, _UNSEEN, _UNLABELLED, _VAGUE, _VAGUE_HERE = range(5)
_Ranked = tuple[int, Step]
_FIXES: dict[str, str] = {
    Reason.CLOSED: "the status of the Service there has the fix",
    Reason.NO_GLOBAL_NAMES: f"{CALL_ORDINARY_NAME}, or label it {SCOPE}=global there if the setting"
    " global-names is asked",
    Reason.NO_SCOPE_RULE: SCOPE_RULE_FIX,
    Reason.NO_GATEWAY: f"{CHECK} there; if it has no gateway, run {EXPOSE}",
}
_ONLY_FROM_AFAR = {"OutsideMesh", "Sidecars", "Waypoint"}  # the reasons of problems that spare local callers


_missing = CallProblem.NoUsableEndpoint.of


def causes(
    service: Service, port: int, home: View, others: Mapping[str, View], exporters: Sequence[str]
) -> list[Step]:
    """Return why each cluster has no endpoint for a call from *home*. The most telling cause comes first."""
    peers = {each.cluster: each for each in home.served.shares if each.link}
    ranked = [
        _closed_in(others.get(cluster), service, port)
        or _of_peer(cluster, peers.get(cluster), service, port, home)
        or _inside(cluster, others.get(cluster), service, port, home)
        for cluster in (*peers, *exporters)
    ]
    if cause := stays_here(service, home, others.values()):
        ranked.append((_UNLABELLED, _no_path(home.cluster, cause)))
    for cluster, far in others.items():
        if cluster in {*peers, *exporters} or not spans_clusters(service, home):
            continue
        if cause := not_offered(service, home, far):
            ranked.append((_CLEAR, _no_path(cluster, cause)))
        elif cause := not_shared(*object_of(service), far):
            ranked.append((_UNLABELLED, _no_path(cluster, cause)))
    if left_out := _peers_left_out(service, home):
        lacks_label = any(rank == _UNLABELLED for rank, _ in ranked)  # that advice is more exact
        ranked.append((_VAGUE if lacks_label else _CLEAR, _no_path(home.cluster, left_out)))
    is_ours = any(not each.link for each in home.served.shares) or home.service_object(service) is not None
    if is_ours or not ranked:
        missing = next(_causes(service, port, home, from_afar=False))
        ranked.append((_CLEAR if ends_call(missing) else _VAGUE_HERE, _step(missing, home, Fraction())))
    return [step for _, step in sorted(ranked, key=lambda each: each[0])]


def _peers_left_out(service: Service, home: View) -> Cause | None:
    """Return why the ready Pods of peers get no calls, as peerd or else the Service's status says it."""
    kind, (namespace, name) = ReachProblem.PeersLeftOut, object_of(service)
    what = f"Service {namespace}/{name} in {home.cluster}"
    for problem in home.served.problems_of(f"Service/{namespace}/{name}"):
        if problem.code == kind.code:
            return f"{what}: {problem.message}", problem.fix
    reachable = condition(home.service_object(service), REACHABLE)
    if not home.from_objects or reachable.get("reason") != kind.reason:
        return None
    message, _, fix = reachable["message"].rpartition(" [")[0].partition("; ")
    return f"{what}: {message}", fix


def _no_path(cluster: str, cause: Cause) -> Step:
    return step_of(failure(CallProblem.NoPathToCluster.of(*cause)), StepKind.CLUSTERS, cluster, Fraction())


def _closed_in(far: View | None, called: Service, port: int) -> _Ranked | None:
    service = None if far is None else far.same(called)
    if far is None or service is None:
        return None
    step = closed(service, far, Fraction()) or misjudged(service, port, far, Fraction())
    reachable = condition(far.service_object(service), REACHABLE) if far.from_objects else {}
    if step is None and reachable.get("reason") in {CLOSED, ReachProblem.NetworkPolicyDropsPeers.reason}:
        message, _, fix = reachable["message"].rpartition(" [")[0].partition("; ")
        step = _no_path(far.cluster, (f"in {far.cluster}, {message}", fix))
    return (_CLEAR, step) if step and step.result is Result.FAILED else None


def _of_peer(cluster: str, share: Share | None, service: Service, port: int, home: View) -> _Ranked | None:
    """Return the cause if *home* itself knows why it does not call a peer."""
    is_offered = any(far.cluster_id == cluster and not far.addresses for far in home.records.ready(service))
    if is_offered and (share is None or share.called):
        problem = CallProblem.ClusterLacksPort.of(cluster, port)
    elif share is None or share.reason in {Reason.SERVING, Reason.NO_ENDPOINTS, Reason.FARTHER}:
        return None
    else:
        problem = CallProblem.NoPathToCluster.of(f"{cluster} {share.text}", _FIXES.get(share.reason, CHECK))
        of_link = home.served.problems_of(f"Gateway/{share.link}") if share.reason in REFUSALS else ()
        problem = next((each for each in of_link if each.field == TRUST_DOMAIN.field), problem)
        if share.reason == Reason.LACKS_POLICY:
            problem = next(filter(DifferenceProblem.has, home.problems(service)), problem)
    return _CLEAR, step_of(failure(problem), StepKind.GATEWAY, cluster, Fraction())


def _inside(cluster: str, far: View | None, called: Service, port: int, home: View) -> _Ranked:
    service = None if far is None else far.same(called)
    if far is None or service is None:
        text = f"{cluster} offers no ready endpoint for port {port}"
        problem = CallProblem.NoUsableEndpoint.of(text, unseen(cluster, home, far))
        return _UNSEEN, step_of(failure(problem), StepKind.PODS, cluster, Fraction())
    for address in far.records.waypoints(service):
        if not waypoint.pods(far, None, address):
            return _CLEAR, waypoint.down(far, address, Fraction())
    missing = next(_causes(service, port, far, from_afar=True))
    return _CLEAR if ends_call(missing) else _VAGUE, _step(missing, far, Fraction())


def why_missing(service: Service, port: int, view: View, share: Fraction, *, from_afar: bool) -> Step:
    """Say why *view* has no endpoint for a port of *service*. A caller *from_afar* is in another cluster."""
    return _step(next(_causes(service, port, view, from_afar=from_afar)), view, share)


def _step(missing: Diagnostic, view: View, share: Fraction) -> Step:
    """Endpoints that are no Pods may be among the objects that could not be read."""
    kinds = {kind for kind, _ in view.objects.lists}
    is_sure = ends_call(missing) or not view.from_objects or {"EndpointSlice", "WorkloadEntry"} <= kinds
    return step_of(failure(missing, is_sure=is_sure), StepKind.PODS, view.cluster, share)


def _causes(service: Service, port: int, view: View, *, from_afar: bool) -> Iterator[Diagnostic]:
    """Yield the likeliest first. It is only a warning if there are simply no Pods, which may be meant."""
    what = "Service {}/{}".format(*object_of(service))
    tree = view.service_object(service)
    ready = [each for each in view.records.ready(service) if each.cluster_id == view.cluster]
    with_port = [each for each in ready if own_port(service, each, port) is not None]
    if all(each.service_port != port for each in service.ports) and service.addresses:
        yield CallProblem.ClusterLacksPort.of(view.cluster, port)
    if ready and not with_port:
        targets = {each["port"]: each.get("targetPort") for each in dig(tree, "spec", "ports") or ()}
        if isinstance(name := targets.get(port), str):
            yield _of_problem(what, ReachProblem.NoTargetPort.of(port, name))
        yield _missing(f"no Pod of {what} has a port behind port {port}", "correct the Service's ports")
    for problem in view.problems(service) if with_port and from_afar else ():
        if ReachProblem.has(problem) and PROBLEMS[problem.code].reason in _ONLY_FROM_AFAR:
            yield _of_problem(what, problem)
    if with_port and (service.load_balancing or LoadBalancing()).mode is Mode.STRICT:
        text = f"{what} has internalTrafficPolicy Local, and no ready Pod on the caller's node"
        yield _missing(text, "run a Pod on that node, or remove the field")
    if with_port:
        yield _missing(f"{what} has ready Pods, but they are not offered yet", "try again").as_warning()
    for workload in filter(view.owns, view.records.members(service)):
        yield _unready(service.hostname, view.pod(workload), workload.namespace, workload.name)
    if service.name.count(".") == 2:  # the name of one Pod
        yield _missing(f"no running Pod has the hostname {service.name.partition('.')[0]}", "start that Pod")
    if tree is not None and view.objects.has("Pod", service.namespace):
        yield from _of_selector(what, tree, view)
    yield _missing(f"{what} has no endpoint", "check its selector and its Pods").as_warning()


def _of_selector(what: str, service: Tree, view: View) -> Iterator[Diagnostic]:
    namespace, selector = service["metadata"]["namespace"], dig(service, "spec", "selector")
    if not selector:
        yield _of_problem(what, ReachProblem.NoSelector.of(""))
    pods = [pod for pod in view.objects.of("Pod", namespace) if dig(pod, "status", "phase") != "Succeeded"]
    for pod in pods:
        if selector.items() <= (dig(pod, "metadata", "labels") or {}).items():
            yield _unready(what, pod, namespace, pod["metadata"]["name"])
    written = ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
    yield _of_problem(what, ReachProblem.SelectorMatchesNothing.of(written, ""))


def _of_problem(what: str, problem: Diagnostic) -> Diagnostic:
    """Explain a missing endpoint by a problem.

    Derivation judges only global services. For the others, this module makes the same records.
    """
    return replace(problem, message=f"{what}: {problem.message}")


def _unready(what: str, pod: Tree | None, namespace: str, name: str) -> Diagnostic:
    if pod is None:
        return _missing(f"no endpoint of {what} is ready, such as {name}", "see its Events and logs")
    fix = f"see `kubectl describe pod {name} -n {namespace}`"
    text = f"no Pod of {what} is ready ({name} {why_unready(pod).text})"
    return note(Level.ERROR, text, fix=fix, code=ReachProblem.NotReady.code)
