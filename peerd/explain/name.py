"""The second step: what does the name resolve to, and if to nothing, why?"""

import difflib
from collections.abc import Iterator, Sequence
from fractions import Fraction

from msgspec.structs import replace

from peerd.derive.names.clusterset import clusterset_host
from peerd.derive.names.generated_names import pod_name
from peerd.derive.names.scope import SHARING_LABEL
from peerd.explain.facts import Call, dig
from peerd.explain.hostnames import GLOBAL_DOMAINS, expansions, service_of
from peerd.explain.sharing import Cause, asks_for_no_name, not_shared
from peerd.explain.steps import APPLY_POLICY, ASK_OPERATOR, Result, Step, StepKind, failure, listed, step_of
from peerd.explain.view import View
from peerd.model.address import Service, Workload, WorkloadStatus, ip_text, parse_ip
from peerd.model.audience import EVERYBODY, NOBODY
from peerd.model.federation import DEFAULT_DOMAIN
from peerd.model.key_values import split_list
from peerd.model.keys import CLUSTER_NAMES, EXPORT_TO, SCOPE
from peerd.model.problems.calls import CHECK, CallProblem
from peerd.model.problems.exports import ReachProblem
from peerd.model.problems.keys import KeyProblem
from peerd.model.problems.names import PerPodNameProblem
from peerd.model.problems.process import ProcessProblem
from peerd.model.problems.waypoints import CLOSED_TO_PEERS, ClosedProblem, WaypointProblem

_DNS_CAPTURE = "ambient.istio.io/dns-capture"
_CLOSING = {each.code for each in (*CLOSED_TO_PEERS, ReachProblem.NetworkPolicyDropsPeers)}
_MAY_REFUSE = {WaypointProblem.RuleRefusesPeers.code, WaypointProblem.PortReadAsTcp.code}
CALL_ORDINARY_NAME = "call the ordinary name of the Service"


def is_ordinary(host: str, home: View) -> bool:
    """Whether the cluster's own DNS answers for a full name."""
    return host.endswith(f".svc.{home.served.domain}")


def resolve(call: Call, home: View) -> Service | list[Workload] | None:
    """Return the service that a call reaches, or the workloads if it goes to their own addresses."""
    records, address = home.records, parse_ip(call.host)
    service = records.service(call)
    if address is not None:
        workload = records.workload_at(address, home.served.network)
        return service or (None if workload is None else [workload])
    if service is None:
        return _named_pod(call, home)
    if (address := records.address(service)) is not None:
        return records.service(replace(call, host=ip_text(address))) or service
    return service if is_headless(service, home) or _is_allocated_by_istiod(service, home) else None


def _is_allocated_by_istiod(service: Service, home: View) -> bool:
    """In mode addon, peerd's records lack the addresses of ServiceEntries."""
    is_of_service = is_ordinary(service.hostname, home) and home.service_object(service) is not None
    return home.served.mode.has_istiod and not is_of_service


def is_headless(service: Service, home: View) -> bool:
    has_address = service.addresses or _is_allocated_by_istiod(service, home)
    return not has_address and is_ordinary(service.hostname, home)


def _pods_of_headless(call: Call, home: View) -> tuple[str, list[Workload]]:
    """Split a name `<pod>.<headless Service>` into its first label and the ready Pods of that Service."""
    for host in expansions(call.host, call.namespace, home.served.domain):
        name, _, parent = host.partition(".")
        service = home.records.service(replace(call, host=parent))
        if service is not None and service.hostname == parent and is_headless(service, home):
            return name, home.records.ready(service)
    return "", []


def _named_pod(call: Call, home: View) -> list[Workload] | None:
    name, ready = _pods_of_headless(call, home)
    return [each for each in ready if (dig(home.pod(each), "spec", "hostname") or each.name) == name] or None


def _pod_of_peer(call: Call, home: View) -> Step | None:
    """Return the step for the ordinary name of a peer's Pod on our network, which only some callers know."""
    name, ready = _pods_of_headless(call, home)
    of_peers = (each for each in ready if each.uid.startswith("autogenflat."))
    pod = next((each for each in of_peers if pod_name(each.uid) == name), None)
    if pod is None or not home.served.mode.has_istiod:
        return None
    text = f"{call.host} is a Pod in {pod.cluster_id}. Sidecars resolve this name, but no ztunnel up to 1.31"
    return home.step(StepKind.NAME, Result.UNKNOWN, text, "use a newer ztunnel, or the Pod's global name")


def resolved(call: Call, service: Service, port: int, home: View) -> Step:
    """Return the step of a name that ztunnel knows."""
    host, ports = service.hostname, [each.service_port for each in service.ports]
    if parse_ip(call.host) is None and home.is_global(host) and (cause := _no_dns(call, home)):
        return home.fails(StepKind.NAME, CallProblem.NameDoesNotResolve.of(host, *cause))
    if is_headless(service, home):
        return home.step(
            StepKind.NAME, Result.OK, f"{host} is headless, and resolves to the addresses of its Pods"
        )
    if (step := closed(service, home)) is not None:
        return step
    if port not in ports:
        fix = f"call port {listed(ports)}" if ports else "give the Service a TCP port"
        if meant := [each.service_port for each in service.ports if each.target_port == port]:
            fix = f"call port {meant[0]}, which leads to port {port} of the Pods"
        return home.fails(StepKind.NAME, CallProblem.NameLacksPort.of(host, port, fix))
    address = None if home.from_objects else home.records.address(service)
    text = f"{host} resolves" if address is None else f"{host} resolves to {ip_text(address)}"
    others = "" if call.port or len(ports) == 1 else f" (the first of its {len(ports)} ports)"
    return home.step(StepKind.NAME, Result.OK, f"{text}, and has port {port}{others}")


def closed(service: Service, view: View, share: Fraction = Fraction(1)) -> Step | None:
    """Return the step of a name that the cluster has closed. Such a name has no ports."""
    problems = view.problems(service)
    left_open = (each for each in problems if each.code == ProcessProblem.NameStillOpen.code)
    problem = next(left_open, None) or next(filter(ClosedProblem.has, problems), None)
    if service.ports or problem is None:
        return None
    return view.fails(StepKind.POLICY, problem, share)


def misjudged(service: Service, port: int, view: View, share: Fraction) -> Step | None:
    """Return the step of a Service that is closed to other clusters, or may refuse them by mistake."""
    is_closed = port in view.served.closed_ports
    for problem in view.problems(service):
        if is_closed and problem.code in _CLOSING:
            step = view.fails(StepKind.POLICY, problem, share)
            return replace(step, fix=APPLY_POLICY) if problem.manifest else step
        if not is_closed and problem.code in _MAY_REFUSE:
            return view.step(StepKind.POLICY, Result.UNKNOWN, problem.message, problem.fix, share)
    return None


def _no_dns(call: Call, home: View) -> Cause | None:
    own = dig(home.objects.get("Pod", call.namespace, call.pod), "metadata", "annotations", _DNS_CAPTURE)
    if own == "false":
        return f"the caller has the annotation {_DNS_CAPTURE}=false", "remove it, and replace the Pod"
    if home.objects.dns_capture is False and own != "true":
        return "istio-cni does not capture DNS", "set its value ambient.dnsCapture=true, and replace the Pod"
    return None


def is_hidden(call: Call, home: View) -> bool:
    """Whether *home* may have imported a global name without the user's seeing it.

    peerd records the name in a ServiceEntry. Without the namespace, that is in the system namespace.
    """
    namespace = service_of(call.host, call.namespace)[0]
    is_seen = home.sees(namespace) and home.objects.has("ServiceEntry", namespace)
    is_absent = home.objects.has("Namespace", namespace) and not home.objects.of("Namespace", namespace)
    return home.from_objects and home.is_global(call.host) and (is_absent or not is_seen)


def hidden(call: Call, home: View) -> Step:
    namespace = service_of(call.host, call.namespace)[0]
    kinds = ("Service", "Pod", "ServiceEntry")
    text = f"it is not known whether {call.host} resolves in {home.cluster}"
    if unread := [kind for kind in kinds if not home.objects.has(kind, namespace)]:
        text += f", because you may not list the kind {listed(unread)} in namespace {namespace}"
    return home.step(StepKind.NAME, Result.UNKNOWN, text, ASK_OPERATOR)


def unresolved(call: Call, home: View, others: Sequence[View]) -> Step:
    """Return the step of a name that ztunnel does not know."""
    host, place = call.host, service_of(call.host, call.namespace)
    if parse_ip(host) is not None:
        text = f"no Service or Pod that is known has the address {host}, so the call goes there as plain TCP"
        return home.step(StepKind.NAME, Result.UNKNOWN, text)
    if home.is_global(host):
        return _unresolved_global(call, home, others)
    if alias := dig(home.objects.get("Service", *place), "spec", "externalName"):
        return home.step(
            StepKind.NAME, Result.UNKNOWN, f"{host} is another name for {alias}", "explain that name"
        )
    is_full = host.endswith(".svc") or is_ordinary(host, home)
    if not home.sees(place[0]) and (is_full or host.count(".") < 2):
        return hidden(call, home)
    if is_full or "." not in host or (host.count(".") == 1 and home.objects.of("Namespace", place[0])):
        return _pod_of_peer(call, home) or home.fails(
            StepKind.NAME, CallProblem.NameDoesNotResolve.of(host, *next(_of_ordinary(call, home, others)))
        )
    text = f"{host} is no name of the mesh, so the cluster's DNS decides where the call goes"
    close = _similar(call, home)
    return home.step(StepKind.NAME, Result.UNKNOWN, text, f"perhaps you mean {close}" if close else "")


def _unresolved_global(call: Call, home: View, others: Sequence[View]) -> Step:
    place = service_of(call.host, call.namespace)
    is_sure = not is_hidden(call, home)
    if not is_sure and not any(far.sees(place[0]) and far.objects.get("Service", *place) for far in others):
        return hidden(call, home)
    problem = CallProblem.NameDoesNotResolve.of(call.host, *next(_of_global(call, home, others)))
    return step_of(failure(problem, is_sure=is_sure), StepKind.NAME, home.cluster)


def exporters(call: Call, home: View, others: Sequence[View]) -> dict[str, Service]:
    """Return the clusters that offer a name to *home*, as far as their own objects tell."""
    services = {far: far.records.service(call) for far in others if _not_chosen(call, home, far) is None}
    return {far.cluster: service for far, service in services.items() if service is not None}


def _similar(call: Call, home: View) -> str:
    names = expansions(call.host, call.namespace, home.served.domain)
    full = next((name for name in names if name.endswith((*GLOBAL_DOMAINS, home.served.domain))), call.host)
    domain = next((each for each in GLOBAL_DOMAINS if full.endswith(each)), "")
    nearby = [each for each in home.served.nearby if each.endswith(domain)]
    # Compare the first labels too, because the long common domain makes all names look alike.
    close = difflib.get_close_matches(full, nearby, cutoff=0.8)
    first = full.partition(".")[0]
    return next(
        (each for each in close if difflib.get_close_matches(first, [each.partition(".")[0]], cutoff=0.75)),
        "",
    )


def _of_ordinary(call: Call, home: View, others: Sequence[View]) -> Iterator[Cause]:
    namespace, name = service_of(call.host, call.namespace)
    if home.objects.get("Service", namespace, name) is not None:
        yield f"Service {namespace}/{name} has no ready Pod of that name", "check the name and the Pod"
    text = f"{home.cluster} has no Service {namespace}/{name}"
    shared, ways = f"{name}.{namespace}.{home.served.global_domain}", []
    is_imported = shared in home.served.nearby
    is_elsewhere = is_imported or any(far.objects.get("Service", namespace, name) for far in others)
    if is_elsewhere:
        ways.append(f"create it here too, even without Pods, with the label {SHARING_LABEL}")
    if is_imported:
        ways.append(f"call the global name {shared}, which reaches other clusters")
    if ways:
        yield text, ", or ".join(ways)
    close = _similar(call, home)
    yield text, f"perhaps you mean {close}" if close else "check the name, or create the Service"


def names_off(namespace: str, name: str, view: View, home: View) -> Cause | None:
    """Say why the setting `global-names` of either cluster gives the Service in *view* no global name."""
    if not view.served.global_names:
        return f"{view.cluster} has global names off", CALL_ORDINARY_NAME
    must_ask = view.served.only_asked_names or home.served.only_asked_names
    if must_ask and asks_for_no_name(namespace, name, view):
        text = f"Service {namespace}/{name} in {view.cluster} does not ask for a global name"
        return text, f"{CALL_ORDINARY_NAME}, or add the label {SCOPE}=global in each cluster"
    return None


def _of_global(call: Call, home: View, others: Sequence[View]) -> Iterator[Cause]:
    """Yield possible causes, the likeliest first."""
    namespace, name = service_of(call.host, call.namespace)
    for view in (home, *others):
        matters = view is home or view.objects.get("Service", namespace, name)
        if matters and (cause := names_off(namespace, name, view, home)):
            yield cause
    if home.records.service(call) is not None:
        yield "it has no address yet", "if that lasts, run `peerd check --only writer`"
    for far in others:
        if far.records.service(call) is not None and (far.from_objects or _exports(far)):
            yield _not_imported(call, home, far)
    for whole in (f"{name}.{namespace}{domain}" for domain in GLOBAL_DOMAINS):
        if call.host.endswith(f".{whole}") and whole in home.served.nearby:
            yield _no_per_pod_name(call, call.host.removesuffix(f".{whole}"), (home, *others))
    for view in (*others, home):
        if view.objects.get("Service", namespace, name) and (cause := _lacks_name(call, view)):
            yield cause
    whole = f"{name}.{namespace}.{home.served.global_domain}"
    if whole != call.host and whole in home.served.nearby:
        yield f"Service {namespace}/{name} has no such name", f"perhaps you mean {whole}"
    text = f"no cluster that is linked to {home.cluster} exports a Service {namespace}/{name} to it"
    if close := _similar(call, home):
        yield text, f"perhaps you mean {close}"
    if down := [link.cluster or link.key for link in home.served.links if link.state not in {"live", "self"}]:
        yield f"{text}, and the link to {listed(down)} is down", CHECK
    look = "the context of its cluster to --contexts" if others else "--contexts to look into its cluster"
    yield text, "check the name" if home.is_page else f"check the name, or add {look}"


def _no_per_pod_name(call: Call, front: str, views: Sequence[View]) -> Cause:
    """Explain why a name for one cluster or Pod does not exist.

    The service is known, but not the name of one cluster or Pod. *front* is `[<hostname>.]<cluster>`.
    """
    hostname, _, cluster = front.rpartition(".")
    service = "Service/{}/{}".format(*service_of(call.host, call.namespace))
    for view in views:
        for problem in (
            view.served.problems_of(service) if view.cluster in {cluster, views[0].cluster} else ()
        ):
            if PerPodNameProblem.has(problem):
                return f"{service} in {view.cluster} reports: {problem.message}", problem.fix
    if hostname:
        fix = "check the cluster and the hostname; only Pods of a headless Service have names"
        return f"{cluster} exports no Pod with the hostname {hostname}", fix
    if call.host.endswith(GLOBAL_DOMAINS[1]):
        return "the standard has no names for one cluster", f"use the domain {DEFAULT_DOMAIN}"
    known = {*(view.cluster for view in views), *(link.cluster for link in views[0].served.links)}
    if cluster not in known and (len(known) > 1 or not views[0].from_objects):
        return f"no cluster {cluster} is known", f"write a cluster's id, such as {listed(sorted(known))}"
    return f"{cluster} exports no name of its own", f"annotate the Service there with {CLUSTER_NAMES}=true"


def _exports(view: View) -> bool:
    return any(not share.link for share in view.served.shares)


def not_offered(service: Service, home: View, far: View) -> Cause | None:
    """Say why *far* adds no endpoint to a name that should span clusters."""
    call = Call(service.hostname, namespace=service.namespace)
    return _not_imported(call, home, far) if _exports(far) else _not_chosen(call, home, far)


def _not_imported(call: Call, home: View, far: View) -> Cause:
    link = home.served.link(far.cluster)
    service = far.objects.get("Service", *service_of(call.host, call.namespace))
    if service is not None and far.inherited(service, "labels", SCOPE.name) == "segment":
        return f"{far.cluster} exports it only to its own segment", f"set the label {SCOPE}=global there"
    if cause := _not_chosen(call, home, far):
        return cause
    if link is None and not home.from_objects:
        fix = f"run `peerd multicluster link --from {home.context} --to {far.context}`"
        if home.served.mode.has_istiod and far.served.mode.has_istiod:
            fix = f"run `peerd join --contexts {home.context},{far.context} --link-joined`"
        return f"{home.cluster} has no link to {far.cluster}, which exports it", fix
    if link is not None and link.state != "live":
        state = f"{link.state} ({link.error})" if link.error else link.state
        return f"the link to {far.cluster}, which exports it, is {state}", CHECK
    text = f"{far.cluster} exports it, but {home.cluster} has not imported it"
    for problem in () if link is None else home.served.problems_of(f"Gateway/{link.key}"):
        return f"{text}: {problem.message}", problem.fix
    return text, "if that lasts, let an operator run `peerd check`"


def _not_chosen(call: Call, home: View, far: View) -> Cause | None:
    """Only *far*'s peerd knows which of the listed clusters it can verify. Without it, the list must do."""
    namespace, name = service_of(call.host, call.namespace)
    service = far.objects.get("Service", namespace, name) or far.objects.get("ServiceEntry", namespace, name)
    text = None if service is None else far.inherited(service, "annotations", EXPORT_TO.name)
    listed_there = split_list(EVERYBODY if text is None else text)
    is_listed = bool({home.cluster, EVERYBODY}.intersection(listed_there))
    chosen = far.served.exported_to
    is_left_out = is_listed and chosen is not None and home.cluster not in chosen
    if not far.from_objects:
        objects = (f"{kind}/{namespace}/{name}" for kind in ("Service", "ServiceEntry"))
        for problem in far.served.problems_of(*objects):
            is_mistake = problem.code == KeyProblem.UnreadableRestriction.code
            if is_mistake or (is_left_out and home.cluster in problem.clusters):
                return f"{far.cluster} withholds it ({problem.field}: {problem.message})", problem.fix
    if is_listed:
        return (f"{far.cluster} withholds it from {home.cluster}", f"{CHECK} there") if is_left_out else None
    fix = f"add {home.cluster} to the annotation {EXPORT_TO} there, on the Service or its Namespace"
    return f"{far.cluster} exports it only to {listed(listed_there) or NOBODY}", fix


def _lacks_name(call: Call, view: View) -> Cause | None:
    """Say why the Service in *view* does not have the global name that is called."""
    namespace, name = service_of(call.host, call.namespace)
    what, whole = (
        f"Service {namespace}/{name} in {view.cluster}",
        f"{name}.{namespace}.{view.served.global_domain}",
    )
    if call.host == clusterset_host(name, namespace):
        for problem in view.served.problems_of(f"ServiceExport/{namespace}/{name}"):
            return f"{what} is not exported ({problem.message})", problem.fix
        if view.objects.get("ServiceExport", namespace, name) is None:
            return f"{what} has no ServiceExport", "create one with the same name"
    if cause := not_shared(namespace, name, view):
        return cause
    return None if call.host == whole else (f"{what} has no such name", f"perhaps you mean {whole}")


def direct(call: Call, workloads: list[Workload], home: View) -> Step:
    """Return the step of a call that goes to a workload's own address."""
    names = listed(f"{each.namespace}/{each.name}" for each in workloads)
    if not call.port:
        return home.step(
            StepKind.NAME, Result.UNKNOWN, f"{names} has no default port", f"write {call.host}:PORT"
        )
    if any(each.status is not WorkloadStatus.HEALTHY for each in workloads):
        return home.warns(StepKind.NAME, CallProblem.CalledPodNotReady.of(call.host, names))
    return home.step(StepKind.NAME, Result.OK, f"{call.host} is {names}")
