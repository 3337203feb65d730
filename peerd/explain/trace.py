"""Follows a call from its caller to the Pods that answer, through all clusters that are known."""

from collections import defaultdict
from collections.abc import Generator, Iterator, Sequence
from fractions import Fraction
from itertools import chain

import msgspec

from peerd.derive.attachments.routes import Backend
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.explain import addon, attached, name, network, waypoint
from peerd.explain.arrival import arrive, policy_steps
from peerd.explain.bridge import behind_bridge, bridge_step
from peerd.explain.caller import Caller, find_caller
from peerd.explain.clusters import clusters_step, gateway_step, lossy_path, unseen
from peerd.explain.conditions import Routed, routed
from peerd.explain.facts import Call
from peerd.explain.no_endpoint import causes, why_missing
from peerd.explain.records import (
    Chosen,
    behind_ztunnel,
    by_weight,
    identity_of,
    key_of,
    own_port,
    target_port,
)
from peerd.explain.request import Request
from peerd.explain.steps import Explanation, Result, Step, StepKind, ends_call, listed, step_of
from peerd.explain.view import View
from peerd.model.address import AppProtocol, GatewayAddress, LoadBalancing, Mode, Service, Workload
from peerd.model.audience import EVERYBODY
from peerd.model.problems.calls import CHECK, CallProblem

_ALL = Fraction(1)


def explain(call: Call, home: View, others: Sequence[View] = ()) -> Explanation:
    """Follow *call* from the cluster *home*. Knowledge ends at the clusters that are not among *others*."""
    explanation = _follow(call, home, others)
    steps = (*explanation.steps, *network.unchecked((home, *others), explanation.steps))
    failure = "" if explanation.fails else home.served.failure
    notes = (f"other calls to this name fail: {failure}",) if failure else ()
    return msgspec.structs.replace(explanation, steps=steps, notes=notes)


def _follow(call: Call, home: View, others: Sequence[View]) -> Explanation:
    caller, first = find_caller(call, home)
    if caller is None:
        return Explanation((first,))
    target = name.resolve(call, home)
    host = target.hostname if isinstance(target, Service) else call.host
    is_global = home.is_global(host) or (bool(home.served.shares) and not name.is_ordinary(host, home))
    if caller.identity is None and is_global:
        problem = CallProblem.NameNeedsMesh.of(first.text, host, first.fix)
        return Explanation((home.fails(StepKind.CALLER, problem),))
    if target is None:
        return Explanation((first, *_unresolved(call, caller, home, others)), exact=not home.from_objects)
    port = call.port
    if isinstance(target, Service):
        port = port or next((each.service_port for each in target.ports), 0)
        second = name.resolved(call, target, port, home)
    else:
        second = name.direct(call, target, home)
    if second.result in {Result.FAILED, Result.UNKNOWN}:
        return Explanation((first, second))
    trace = _Trace(home, others, port, _headers(call, port))
    steps = trace.to_service(caller, target) if isinstance(target, Service) else trace.to_pods(caller, target)
    return Explanation((first, second, *steps), exact=not home.from_objects)


def _unresolved(call: Call, caller: Caller, home: View, others: Sequence[View]) -> Iterator[Step]:
    """If the user cannot see whether a name is imported, go on in the clusters that export it."""
    services = name.exporters(call, home, others) if name.is_hidden(call, home) else {}
    if not services:
        yield name.unresolved(call, home, others)
        return
    yield name.hidden(call, home)
    service, clusters = next(iter(services.values())), tuple(services)
    port = call.port or next((each.service_port for each in service.ports), 0)
    status = Routed(
        f"{service.hostname} is exported by {listed(clusters)}", others=clusters, exporters=clusters
    )
    yield from _Trace(home, others, port, _headers(call, port)).by_status(caller, service, status, _ALL)


def _headers(call: Call, port: int) -> dict[str, str]:
    """Clients leave the default port out of the Host header."""
    return {":authority": call.host if port == 80 else f"{call.host}:{port}", **dict(call.headers)}


class _Trace:
    """Each method yields the steps of the *share* of all calls that takes its path."""

    def __init__(self, home: View, others: Sequence[View], port: int, headers: dict[str, str]) -> None:
        self._headers = headers
        self._home = home
        self._others = {view.cluster: view for view in others}
        self._port = port

    def to_pods(self, caller: Caller, workloads: list[Workload]) -> Iterator[Step]:
        """Follow a call straight to workloads.

        The caller dials the workloads' own addresses, so no Service maps the port.
        """
        home, direct = self._home, {}
        for workload in workloads:
            share = Fraction(1, len(workloads))
            if workload.waypoint is None or caller.identity is None:
                direct[workload] = share
            elif pods := waypoint.pods(home, caller.workload, workload.waypoint):
                text = f"{workload.name} has the waypoint {key_of(workload.waypoint)}"
                yield home.step(StepKind.WAYPOINT, Result.OK, text, share=share)
                yield from _to_waypoint_pods(home, caller, by_weight(pods, share))
                if (yield from self._judge(home, caller, None, pods[0], share)):
                    yield from arrive(
                        home, Caller.of(pods[0], home), {workload: share}, lambda _: self._port, 0
                    )
            else:
                yield waypoint.down(home, workload.waypoint, share)
        for cluster, chosen in _by_cluster(direct, home).items():
            if cluster == home.cluster:
                yield from arrive(home, caller, chosen, lambda _: self._port, 0)
            else:
                yield from self._on_our_network(caller, cluster, chosen, None)

    def to_service(self, caller: Caller, service: Service) -> Iterator[Step]:
        home = self._home
        if name.is_headless(service, home):
            ready = [each for each in home.records.ready(service) if each.network == home.served.network]
            yield from self.to_pods(caller, ready) if ready else self._nowhere(service, _ALL)
        elif caller.identity is None:
            yield from self._past_the_mesh(caller, service)
        elif waypoints := home.records.waypoints(service):
            for address, share in waypoints.items():
                yield from self._to_waypoint(caller, service, address, share)
        else:
            yield (step := waypoint.without_waypoint(service, home, _ALL))
            if step.result is not Result.UNKNOWN:
                yield from self._choose(caller, service, _ALL)

    def _past_the_mesh(self, caller: Caller, service: Service) -> Iterator[Step]:
        """Kubernetes sends the call to any ready Pod of this cluster."""
        home = self._home
        if not name.is_ordinary(service.hostname, home):
            yield home.step(StepKind.PODS, Result.UNKNOWN, "a ServiceEntry has no effect outside the mesh")
            return
        if service.waypoint is not None:
            yield home.warns(StepKind.WAYPOINT, CallProblem.CallerBypassesWaypoint.of())
        yield from self._to_own(home, caller, service, _ALL)

    # -- waypoints ---------------------------------------------------------------------------------------

    def _to_waypoint(
        self, caller: Caller, service: Service, address: GatewayAddress, share: Fraction
    ) -> Iterator[Step]:
        home = self._home
        pods = home.records.choose(key_of(address), waypoint.pods(home, caller.workload, address), share)
        own = {each: part for each, part in pods.items() if home.owns(each)}
        if own:
            yield from self._through(home, caller, service, own)
        if failovers := {each: part for each, part in pods.items() if each not in own}:
            yield waypoint.replaced(home, share)
            yield from self._spread(caller, service, failovers)
        elif not own and home.from_objects and (status := routed(service, home)).others and not status.fault:
            yield from self.by_status(caller, service, status, share)
        elif not own:
            yield waypoint.down(home, address, share)

    def _through(self, view: View, caller: Caller, service: Service, pods: Chosen) -> Iterator[Step]:
        """Follow a call through a waypoint.

        The waypoint opens a connection of its own, so the Pods behind it see its identity.
        """
        first, share = next(iter(pods)), sum(pods.values(), Fraction())
        names = tuple(each.name for each in pods)
        text = f"the call goes through {listed(names)}"
        yield Step(StepKind.WAYPOINT, Result.OK, text, "", view.cluster, share, names)
        yield from (drops := _to_waypoint_pods(view, caller, pods))
        captured = {each: part for each, part in pods.items() if behind_ztunnel(each)}
        for step in policy_steps(view, caller, captured, self._tunnel_port, 0):
            if step.result is not Result.OK:
                yield step
                share -= step.share if step.result is Result.FAILED else 0
        if not share or not (yield from self._judge(view, caller, service, first, share)):
            return
        routes = attached.routes_of(service, view)
        proxy = network.after(
            msgspec.structs.replace(Caller.of(first, view), is_dropped=caller.is_dropped), drops
        )
        if not routes:
            yield from self._onward(view, proxy, service, share)
            return
        diagnostic, rule = attached.choose_rule(routes, self._request(view, caller, service))
        yield step_of(diagnostic, StepKind.WAYPOINT, view.cluster, share)
        if rule is None:
            return
        headers = self._headers | {each.name: each.value for each in rule.sets}
        for backend in (each for each in rule.backends if each.weight):
            part = share * backend.weight / sum(each.weight for each in rule.backends)
            clusters = self._home, *self._others.values()
            views = {each: each.of_backend(backend.host) for each in clusters}
            home, *others = views.values()
            if backend.host != service.hostname:  # of a peerd that was not asked, nothing is known
                others = [each for each in others if each.from_objects or backend.host in each.backends]
            trace = _Trace(home, others, backend.port or self._port, headers)
            yield from trace.to_backend(views[view], proxy, service, backend, part)

    def _request(self, view: View, caller: Caller, service: Service | None) -> Request:
        """On a port without HTTP, the waypoint reads no headers."""
        ports = () if service is None else service.ports
        is_opaque = any(
            e.service_port == self._port and e.app_protocol in {AppProtocol.TCP, AppProtocol.TLS}
            for e in ports
        )
        headers = {**({} if is_opaque else self._headers), ":port": str(self._port)}
        by_ztunnel = behind_ztunnel(caller.workload)
        home = self._home.served
        return Request(
            headers,
            caller.identity,
            by_ztunnel and home.placeholders,
            home.trust_domain and view.served.trust_domain,
        )

    def _judge(
        self, view: View, caller: Caller, service: Service | None, pod: Workload, share: Fraction
    ) -> Generator[Step, None, bool]:
        """Yield what the policies of a waypoint say, and return whether the request may go on."""
        if diagnostic := attached.judge_policies(service, pod, self._request(view, caller, service), view):
            yield step_of(diagnostic, StepKind.POLICY, view.cluster, share)
        return diagnostic is None or not ends_call(diagnostic)

    def to_backend(
        self, view: View, proxy: Caller, called: Service, backend: Backend, share: Fraction
    ) -> Iterator[Step]:
        """Follow a route's share. From the caller's own waypoint, it goes where the backend's calls go."""
        service = view.records.service(Call(backend.host, namespace=called.namespace))
        ready = () if service is None else view.records.ready(service)
        is_remote = view is not self._home and bool(ready) and not any(map(view.owns, ready))
        if service and backend.subset and (clusters := self._choosing_peers(view, proxy, service)):
            text = (
                f"{backend} fails over to the waypoint of {listed(clusters)}, whose route chooses the version"
            )
            yield view.step(StepKind.WAYPOINT, Result.WARNING, text, share=share)
            yield from self._onward(view, proxy, service, share)
        elif service is None or backend.subset or (service != called and is_remote):
            text = f"the request is not followed to {backend}"
            yield view.step(StepKind.PODS, Result.UNKNOWN, text, f"explain {backend.host}", share)
        else:
            yield from self._onward(view, proxy, service, share)

    def _choosing_peers(self, view: View, proxy: Caller, service: Service) -> list[str]:
        """Return the clusters whose waypoints get all requests that our *proxy* sends to a subset."""
        clusters = addon.choosing_peers(service, view) if view is self._home else []
        known = filter(None, map(self._others.get, clusters))
        passes = any(
            (its := far.same(service)) and addon.passes_waypoint(proxy, its, view, far) for far in known
        )
        return [] if passes else clusters

    def _onward(self, view: View, proxy: Caller, service: Service, share: Fraction) -> Iterator[Step]:
        if addon.passes_dead_waypoint(view, self._home) and (ours := self._home.same(service)):
            return self._to_own(self._home, msgspec.structs.replace(proxy, address=None), ours, share)
        if view is not self._home:
            return self._to_own(view, proxy, service, share)
        if step := waypoint.only_local(proxy.workload, service, view, share):
            return chain(
                [step], () if step.result is Result.FAILED else self._to_own(view, proxy, service, share)
            )
        return self._choose(proxy, service, share)

    def _tunnel_port(self, pod: Workload) -> int:
        return (pod.application_tunnel and pod.application_tunnel.port) or self._port

    # -- the choice of clusters --------------------------------------------------------------------------

    def _choose(self, caller: Caller, service: Service, share: Fraction) -> Iterator[Step]:
        home = self._home
        if (service.load_balancing or LoadBalancing()).mode is Mode.PASSTHROUGH:
            text = "with resolution NONE, the call goes to the dialled address as plain TCP"
            yield home.step(StepKind.PODS, Result.UNKNOWN, text, share=share)
            return
        usable = [each for each in home.records.ready(service) if target_port(service, each, self._port)]
        chosen = addon.choose(service, usable, caller.workload, share, home)
        if home.from_objects and (status := routed(service, home, has_own=bool(chosen))).message:
            yield from self.by_status(caller, service, status, share, chosen)
        elif chosen:
            yield from self._spread(caller, service, chosen)
        elif obstacles := addon.obstacles(service, home):
            yield home.fails(StepKind.CLUSTERS, obstacles[0], share)
        else:
            yield from self._nowhere(service, share)

    def _spread(self, caller: Caller, service: Service, chosen: Chosen) -> Iterator[Step]:
        home = self._home
        clusters = _by_cluster(chosen, home)
        yield clusters_step(service, self._port, clusters, home, self._others)
        yield from network.avoided(service, home, self._others)
        for cluster, endpoints in clusters.items():
            near = {each: part for each, part in endpoints.items() if each.network == home.served.network}
            if near and cluster == home.cluster:
                yield from self._arrive(home, caller, service, near)
            elif near:
                yield from self._on_our_network(caller, cluster, near, service)
            if distant := {each: part for each, part in endpoints.items() if each not in near}:
                yield from (drops := network.to_peer(home, caller, cluster, distant))
                step = gateway_step(service, self._port, distant, home, caller.workload)
                far = self._others.get(cluster)
                if (
                    step.result is Result.FAILED
                    and far
                    and network.stops_only_probes(caller, service, home, far)
                ):
                    text = "probes fail at a NetworkPolicy of the waypoint, which this call goes past"
                    step = far.step(StepKind.GATEWAY, Result.OK, text, share=step.share)
                yield step
                rest = self._enter(network.after(caller, drops), cluster, service, step.share)
                yield from rest if step.result is Result.OK or step.is_lossy else _only_drops(rest)

    def by_status(
        self, caller: Caller, service: Service, status: Routed, share: Fraction, own: Chosen | None = None
    ) -> Iterator[Step]:
        """Without peerd, the status tells which clusters get calls, but not how many."""
        home = self._home
        if status.fault:
            problem = CallProblem.NoPathToCluster.of(status.message, f"let an operator {CHECK}")
            yield home.fails(StepKind.GATEWAY, problem, share)
            return
        # A cluster without a usable endpoint gets no calls, whatever the status calls it.
        others = [each for each in status.others if self._may_serve(each, service)]
        own = own if status.here else None
        if not others and not own:
            yield from self._nowhere(service, share, status.exporters)
            return
        if status.some_fail:
            text = f"it may be among the calls that fail: {status.message}"
            yield home.step(StepKind.CLUSTERS, Result.UNKNOWN, text, share=share)
        else:
            yield home.step(StepKind.CLUSTERS, Result.OK, status.message, share=share)
        part = share / (len(others) + bool(own))
        if own:
            yield from self._arrive(home, caller, service, by_weight(own, part))
        for cluster in others:
            yield from (drops := network.to_link(home, caller, cluster, part))
            if cluster in status.lossy:
                yield step_of(lossy_path(cluster), StepKind.GATEWAY, cluster, part)
            elif status.is_probed:
                yield Step(StepKind.GATEWAY, Result.OK, "the status reports no fault", "", cluster, part)
            else:
                text = f"no status that you may read says whether {cluster}'s gateway answers"
                yield Step(StepKind.GATEWAY, Result.UNKNOWN, text, f"let an operator {CHECK}", cluster, part)
            yield from self._enter(network.after(caller, drops), cluster, service, part)

    def _may_serve(self, cluster: str, called: Service) -> bool:
        far = self._others.get(cluster)
        service = None if far is None else far.same(called)
        if far is None or service is None:
            return True
        return bool(
            far.records.waypoints(service)
            or self._behind_gateway(far, service)
            or behind_bridge(service, self._port, far)
        )

    def _nowhere(self, service: Service, share: Fraction, exporters: Sequence[str] = ()) -> Iterator[Step]:
        """No cluster has an endpoint. The first cause stands for all calls."""
        if self._home.served.shares:
            yield clusters_step(service, self._port, {}, self._home, self._others)
        first, *rest = causes(service, self._port, self._home, self._others, exporters)
        yield msgspec.structs.replace(first, share=share)
        yield from rest

    # -- other clusters ----------------------------------------------------------------------------------

    def _on_our_network(
        self, caller: Caller, cluster: str, chosen: Chosen, service: Service | None
    ) -> Iterator[Step]:
        yield from (drops := network.to_peer(self._home, caller, cluster, chosen))
        yield (step := gateway_step(service, self._port, chosen, self._home, caller.workload))
        rest = self._to_near_pods(network.after(caller, drops), cluster, chosen, service)
        yield from rest if step.result is Result.OK or step.is_lossy else _only_drops(rest)

    def _to_near_pods(
        self, caller: Caller, cluster: str, chosen: Chosen, service: Service | None
    ) -> Iterator[Step]:
        far = self._others.get(cluster)
        if far is None:
            yield self._unseen(cluster, sum(chosen.values(), Fraction()))
            return
        theirs: Chosen = {}
        ports = {}
        for workload, share in chosen.items():
            there = far.records.workload_at(workload.addresses[0], far.served.network) or workload
            theirs[there] = share
            ports[there] = self._port if service is None else target_port(service, workload, self._port)
        yield from arrive(far, caller, theirs, ports.__getitem__, self._port)

    def _unseen(self, cluster: str, share: Fraction) -> Step:
        text = f"the Pods and policies of {cluster} were not looked at"
        fix = unseen(cluster, self._home, self._others.get(cluster))
        return Step(StepKind.PODS, Result.UNKNOWN, text, fix, cluster, share)

    def _enter(self, caller: Caller, cluster: str, called: Service, share: Fraction) -> Iterator[Step]:
        """Follow the call from the gateway of *cluster*."""
        far = self._others.get(cluster)
        if far is None or not far.sees(called.namespace):
            yield self._unseen(cluster, share)
            return
        service = far.same(called)
        if service is not None and (closed := name.closed(service, far, share)) is not None:
            yield closed
            return
        if service is None or all(each.service_port != self._port for each in service.ports):
            cause = name.names_off(called.namespace, called.name, far, far)
            if cause and far.is_global(called.hostname):
                problem = CallProblem.NoPathToCluster.of(*cause)
            elif service is None:
                problem = CallProblem.ImportOutdated.of(f"{cluster} no longer serves {called.hostname}")
            else:
                problem = CallProblem.ClusterLacksPort.of(cluster, self._port)
            yield far.fails(StepKind.GATEWAY, problem, share)
            return
        admitted = far.served.importers if far.served.exported_to is None else far.served.exported_to
        if {EVERYBODY, self._home.cluster}.isdisjoint(admitted):
            problem = CallProblem.ClusterNotAdmitted.of(cluster, self._home.cluster, called.hostname)
            yield far.fails(StepKind.GATEWAY, problem, share)
            return
        yield from (drops := network.into_gateway(far, caller, share))
        caller = msgspec.structs.replace(network.after(caller, drops), address=None)
        yield from self._from_gateway(far, caller, called, service, share)

    def _from_gateway(
        self, far: View, caller: Caller, called: Service, service: Service, share: Fraction
    ) -> Iterator[Step]:
        if (service.hostname, self._home.cluster, str(caller.identity)) in far.served.refused_waypoints:
            yield far.fails(
                StepKind.GATEWAY, CallProblem.GatewayRefusesWaypoint.of(self._home.cluster), share
            )
            return
        if called.has_waypoint and addon.passes_waypoint(caller, service, self._home, far):
            text = (
                f"the gateway skips the waypoint, because that of {self._home.cluster} has the same policies"
            )
            yield far.step(StepKind.WAYPOINT, Result.OK, text, share=share)
        elif waypoints := far.records.waypoints(service):
            if step := name.misjudged(service, self._port, far, share):
                yield step
                if step.result is Result.FAILED:
                    return
            for address, part in waypoints.items():
                if pods := by_weight(waypoint.pods(far, None, address), share * part):
                    yield from self._through(far, caller, service, pods)
                else:
                    yield waypoint.down(far, address, share * part)
            return
        elif (step := waypoint.without_waypoint(service, far, share)).result is not Result.OK:
            yield step
            if step.result is Result.UNKNOWN:
                return
        yield from self._to_pods(far, caller, called, service, share)

    def _to_pods(
        self, far: View, caller: Caller, called: Service, service: Service, share: Fraction
    ) -> Iterator[Step]:
        """Follow the call from the gateway to the Pods of *service*, which our cluster knows as *called*."""
        chosen = by_weight(self._behind_gateway(far, service), share)
        if not chosen and (bridged := behind_bridge(service, self._port, far)):
            yield (step := bridge_step(service, caller, far, share))
            if step.result is Result.OK:
                yield from self._arrive(far, caller, service, by_weight(bridged, share))
            return
        if not chosen:
            yield why_missing(service, self._port, far, share, from_afar=True)
            return
        if not far.from_objects and not self._home.from_objects:
            strangers = [each for each in chosen if str(identity_of(each)) not in called.subject_alt_names]
            if strangers:
                text = f"{self._home.cluster} has not heard that {identity_of(strangers[0])} serves the name"
                part = sum((chosen.pop(each) for each in strangers), Fraction())
                yield far.fails(StepKind.PODS, CallProblem.ImportOutdated.of(text), part)
        yield from self._arrive(far, caller, service, chosen)

    def _behind_gateway(self, far: View, service: Service) -> list[Workload]:
        return [
            each
            for each in far.records.ready(service)
            if far.owns(each)
            and own_port(service, each, self._port) is not None
            and (behind_ztunnel(each) or own_port(service, each, HBONE_PORT) is not None)
        ]

    def _to_own(self, view: View, caller: Caller, service: Service, share: Fraction) -> Iterator[Step]:
        ready = (each for each in view.records.ready(service) if view.owns(each))
        if chosen := by_weight((each for each in ready if target_port(service, each, self._port)), share):
            yield from self._arrive(view, caller, service, chosen)
        else:
            yield why_missing(service, self._port, view, share, from_afar=False)

    def _arrive(self, view: View, caller: Caller, service: Service, chosen: Chosen) -> list[Step]:
        return arrive(view, caller, chosen, lambda each: target_port(service, each, self._port), self._port)


def _to_waypoint_pods(view: View, caller: Caller, pods: Chosen) -> list[Step]:
    return network.to_pods(view, caller, StepKind.WAYPOINT, pods, lambda _pod: HBONE_PORT)


def _only_drops(steps: Iterator[Step]) -> Iterator[Step]:
    """Keep the NetworkPolicies behind a failed step, because they may be why its probes fail."""
    return (msgspec.structs.replace(step, share=Fraction()) for step in steps if network.names_policy(step))


def _by_cluster(chosen: Chosen, home: View) -> dict[str, Chosen]:
    """Our own cluster comes first."""
    clusters: dict[str, Chosen] = defaultdict(dict)
    for workload, share in chosen.items():
        clusters[workload.cluster_id or home.cluster][workload] = share
    return dict(sorted(clusters.items(), key=lambda item: (item[0] != home.cluster, item[0])))
