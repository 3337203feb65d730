"""The steps at which a NetworkPolicy drops a call. A connection that passes has no step of its own.

No such step is sure, because a cluster's network plugin may not enforce NetworkPolicies.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from fractions import Fraction

import msgspec

from peerd.derive.labels import Labels, freeze
from peerd.derive.local.pod_facts import named_ports
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.derive.network.openings import find_openings
from peerd.derive.network.rules import (
    GATEWAY,
    OTHER_CLUSTERS,
    Connection,
    Drop,
    End,
    connections_to_gateways,
    find_drops,
    gateway_without_pods,
    peer_gateway,
    peer_pod,
    ranges_of,
)
from peerd.explain import addon, waypoint
from peerd.explain.caller import Caller
from peerd.explain.clusters import takes_local_hop
from peerd.explain.facts import Tree, dig
from peerd.explain.records import Chosen
from peerd.explain.steps import APPLY_POLICY, Result, Step, StepKind, failure, listed, step_of
from peerd.explain.view import View
from peerd.model.address import NetworkAddress, Service, TunnelProtocol, Workload, parse_ip
from peerd.model.keys import CLUSTER, GATEWAY_NAME
from peerd.model.kube.core import Pod
from peerd.model.kube.gateway import EAST_WEST_CLASS, REMOTE_CLASS
from peerd.model.problems.calls import CallProblem
from peerd.model.routing import Reason

_COMPARE = "compare the connections with its rules"


def to_pods(
    view: View, caller: Caller, kind: StepKind, pods: Chosen, plain_port: Callable[[Workload], int]
) -> list[Step]:
    """Judge the connections to *pods* of *view*. Those without a tunnel go to the *plain_port* of a Pod."""
    if not caller.workload.name:
        return []
    if caller.address is None:
        sources = [gateway for gateway, _ in _gateways(view)]
    else:
        sources = [_end(view, caller.workload)]
    drops = {}
    for pod in pods:
        is_tunnelled = pod.tunnel_protocol is TunnelProtocol.HBONE and caller.identity is not None
        port = HBONE_PORT if is_tunnelled else plain_port(pod)
        if pod.uid != caller.workload.uid:  # a Pod can always call itself
            drops[pod] = _drops(view, [(source, _end(view, pod), port) for source in sources])
    share = sum((pods[pod] for pod, found in drops.items() if found), Fraction())
    return _steps(view, caller, kind, [drop for found in drops.values() for drop in found], share)


def to_peer(home: View, caller: Caller, cluster: str, endpoints: Chosen) -> list[Step]:
    """Judge the way out of *home* to *endpoints* of another cluster: directly, or through its gateway."""
    source, hops = _end(home, caller.workload), list[Connection]()
    for endpoint in endpoints:
        if endpoint.network == home.served.network:
            hops.append((source, peer_pod(cluster, endpoint.addresses), HBONE_PORT))
            continue
        relays = _gateways(home) if takes_local_hop(endpoint, caller.workload, home) else []
        gateways = [
            (peer_gateway(cluster, address), port) for address, port in _gateway_addresses(home, endpoint)
        ]
        hops += connections_to_gateways(source, relays, gateways)
    return _steps(home, caller, StepKind.GATEWAY, _drops(home, hops), sum(endpoints.values(), Fraction()))


def to_link(home: View, caller: Caller, cluster: str, share: Fraction) -> list[Step]:
    """Like `to_peer`, if peerd cannot be asked. The addresses are those of the link, if it can be read."""
    gateway_addresses = [
        (parse_ip(address["value"]), port)
        for tree in home.objects.gateways
        if dig(tree, "spec", "gatewayClassName") == REMOTE_CLASS
        and (dig(tree, "metadata", "labels", CLUSTER) or tree["metadata"]["name"]) == cluster
        and (port := _hbone_port(tree))
        for address in dig(tree, "spec", "addresses") or ()
    ]
    source = _end(home, caller.workload)
    hops = [
        (source, peer_gateway(cluster, to), port) for to, port in gateway_addresses or [(None, HBONE_PORT)]
    ]
    return _steps(home, caller, StepKind.GATEWAY, _drops(home, hops), share)


def into_gateway(view: View, caller: Caller, share: Fraction) -> list[Step]:
    """Judge the connections from other clusters to the east-west gateway of *view*."""
    drops = _drops(view, [(OTHER_CLUSTERS, *gateway) for gateway in _gateways(view)])
    return _steps(view, caller, StepKind.GATEWAY, drops, share)


def after(caller: Caller, steps: Iterable[Step]) -> Caller:
    """Return the caller behind *steps*. A dropped call is followed on, to find all closed ways at once."""
    is_dropped = any(step.result is Result.SUSPECT for step in steps)
    return msgspec.structs.replace(caller, is_dropped=True) if is_dropped else caller


def names_policy(step: Step) -> bool:
    """Return whether a NetworkPolicy drops the call at *step*, or may do so."""
    return bool(step.manifest) or step.fix == _COMPARE


def avoided(service: Service, home: View, others: dict[str, View]) -> Iterator[Step]:
    """Yield a warning for each NetworkPolicy because of which a cluster gets no calls."""
    idle = [share for share in home.served.shares if not share.called]
    views = [home] if any(share.reason == Reason.NETWORK_POLICY for share in idle) else []
    views += [
        others[to.cluster]
        for to in idle
        if to.reason in {Reason.WORKLOADS_UNREACHABLE, Reason.CLOSED} and to.cluster in others
    ]
    for view in views:
        for problem in view.problems(service):
            if problem.manifest:
                step = view.warns(StepKind.CLUSTERS, problem, Fraction())
                yield msgspec.structs.replace(step, fix=APPLY_POLICY)
        if view is not home and (theirs := view.same(service)):
            yield from _doubts(
                view, StepKind.CLUSTERS, Result.WARNING, _probe_drops(view, theirs), Fraction()
            )


def _probe_drops(far: View, service: Service) -> list[Drop]:
    """Return the drops between the gateway of *far* and where probes end: the waypoint, or else the Pods."""
    waypoints = [pod for to in far.records.waypoints(service) for pod in waypoint.pods(far, None, to)]
    pods = waypoints or list(filter(far.owns, far.records.members(service)))
    return _drops(
        far, [(gateway, _end(far, pod), HBONE_PORT) for gateway, _ in _gateways(far) for pod in pods]
    )


def stops_only_probes(caller: Caller, called: Service, home: View, far: View) -> bool:
    """Return whether a NetworkPolicy fails the probes of *far*'s waypoint, which *caller* goes past."""
    service, link = far.same(called), home.served.link(far.cluster)
    reasons = {share.reason for share in home.served.shares if share.cluster == far.cluster}
    if service is None or reasons != {Reason.WORKLOADS_UNREACHABLE} or (link and link.unreachable):
        return False
    is_closed = service.has_waypoint and any(drop.is_sure for drop in _probe_drops(far, service))
    return is_closed and called.has_waypoint and addon.passes_waypoint(caller, service, home, far)


def unchecked(views: Iterable[View], steps: Sequence[Step]) -> Iterator[Step]:
    """Yield a step for each cluster on the way that has rules which peerd cannot read."""
    for view in views:
        if view.objects.other_policies and any(step.cluster == view.cluster for step in steps):
            text = f"the {listed(view.objects.other_policies)} of {view.cluster} were not checked"
            fix = "they can drop or allow the call, so look at them yourself"
            yield view.step(StepKind.POLICY, Result.UNKNOWN, text, fix)


def _drops(view: View, hops: Iterable[Connection]) -> list[Drop]:
    return [drop for hop in dict.fromkeys(hops) for drop in find_drops(view.network_policies, *hop)]


def _steps(view: View, caller: Caller, kind: StepKind, drops: Sequence[Drop], share: Fraction) -> list[Step]:
    """Count the calls of *share* only at the first step that drops them."""
    steps, lost = [], Fraction() if caller.is_dropped else share
    for opening in find_openings(drop for drop in drops if drop.is_sure):
        problem = failure(opening.as_problem(CallProblem.NetworkPolicyCloses), is_sure=False)
        steps.append(step_of(problem, kind, view.cluster, lost))
        lost = Fraction()
    return [*steps, *_doubts(view, kind, Result.UNKNOWN, drops, share)]


def _doubts(
    view: View, kind: StepKind, result: Result, drops: Sequence[Drop], share: Fraction
) -> Iterator[Step]:
    """Yield a step for each group of *drops* that are not sure."""
    for opening in find_openings(drop for drop in drops if not drop.is_sure):
        text = (
            f"NetworkPolicy {opening.policies} may drop connections from {opening.sources} to port"
            f" {opening.port} of {opening.destinations}, depending on unknown addresses or labels, or on"
            " whether the network plugin applies an ipBlock to Pods"
        )
        yield view.step(kind, result, text, _COMPARE, share)


def _end(view: View, workload: Workload) -> End:
    """Return a workload as the policies of *view* see it. They select no Pod of another cluster."""
    pod = view.pod(workload) if view.owns(workload) else None
    name, ranges = f"{workload.namespace}/{workload.name}", ranges_of(workload.addresses)
    if pod is not None:
        return _of_pod(view, pod, name, ranges)
    if view.owns(workload) and "//Pod/" in workload.uid:
        labels = _namespace_labels(view, workload.namespace)
        return End(name, workload.namespace, (), labels, ranges=ranges, has_more_labels=True)
    return End(name, ranges=ranges, has_lasting_ranges=view.owns(workload))


def _of_pod(view: View, tree: Tree, name: str, ranges: tuple[str, ...]) -> End:
    pod = msgspec.convert(tree, Pod)
    if pod.spec.host_network:  # it counts as its node
        return End(name, ranges=ranges)
    namespace = pod.metadata.namespace
    labels = freeze(pod.metadata.labels), _namespace_labels(view, namespace)
    return End(name, namespace, *labels, named_ports(pod), ranges)


def _namespace_labels(view: View, namespace: str) -> Labels | None:
    trees = view.objects.of("Namespace", namespace)
    return freeze(dig(trees[0], "metadata", "labels") or {}) if trees else None


def east_west_gateways(gateways: Iterable[Tree]) -> list[Tree]:
    """Return those of *gateways* through which other clusters come in."""
    return [tree for tree in gateways if dig(tree, "spec", "gatewayClassName") == EAST_WEST_CLASS]


def _key(tree: Tree) -> str:
    return "{namespace}/{name}".format_map(tree["metadata"])


def _hbone_port(gateway: Tree | None) -> int | None:
    listeners = dig(gateway, "spec", "listeners") or ()
    return next((each["port"] for each in listeners if each.get("protocol") == "HBONE"), None)


def _gateways(view: View) -> list[tuple[End, int]]:
    """Return the Pods of the east-west gateways with their HBONE ports, or else assume the usual gateway."""
    ends, trees = [], {_key(tree): tree for tree in view.objects.gateways}
    for key in view.served.gateways or map(_key, east_west_gateways(view.objects.gateways)):
        namespace, _, name = key.partition("/")
        port = _hbone_port(trees.get(key)) or HBONE_PORT
        pods = [
            _of_pod(view, pod, GATEWAY, ranges_of(addresses))
            for pod in view.objects.of("Pod", namespace)
            if dig(pod, "metadata", "labels", GATEWAY_NAME) == name and (addresses := _addresses(pod))
        ]
        unseen = gateway_without_pods(namespace, name, _namespace_labels(view, namespace))
        ends += [(end, port) for end in pods or [unseen]]
    system = view.objects.system_namespace
    usual = gateway_without_pods(system, EAST_WEST_CLASS, _namespace_labels(view, system))
    name = f"{GATEWAY} (assumed to be {system}/{EAST_WEST_CLASS})"
    return ends or [(msgspec.structs.replace(usual, name=name), HBONE_PORT)]


def _addresses(pod: Tree) -> list[bytes]:
    if dig(pod, "metadata", "deletionTimestamp") or dig(pod, "status", "phase") != "Running":
        return []
    texts = [each["ip"] for each in dig(pod, "status", "podIPs") or ()] or [dig(pod, "status", "podIP") or ""]
    return list(filter(None, map(parse_ip, texts)))


def _gateway_addresses(home: View, endpoint: Workload) -> Iterator[tuple[bytes | None, int]]:
    """Yield the addresses of the gateway before *endpoint*, each with its port. A host name gives None."""
    gateway = endpoint.network_gateway
    for place in home.records.hop(endpoint)[1]:
        host, _, port = place.rpartition(":")
        yield parse_ip(host), int(port)
    if gateway is not None and not home.records.hop(endpoint)[1]:
        to = gateway.destination
        yield to.address if isinstance(to, NetworkAddress) else None, gateway.hbone_mtls_port
