"""The last steps: which Pods and port does a call reach, and do their policies admit the caller?"""

from collections import defaultdict
from collections.abc import Callable, Iterator
from fractions import Fraction

import msgspec

from peerd.derive.policy.admission import Admission, Connection, admission, applies, verdict
from peerd.derive.policy.peer_authentication import CONVERTED_PREFIX, STATIC_STRICT
from peerd.explain import network
from peerd.explain.caller import Caller
from peerd.explain.facts import PodPort, Tree, condition, dig
from peerd.explain.records import Chosen, behind_ztunnel
from peerd.explain.steps import ASK_OPERATOR, Step, StepKind, ends_call, failure, listed, step_of
from peerd.explain.view import View
from peerd.model.address import TunnelProtocol, Workload
from peerd.model.authorization import Action
from peerd.model.diagnostic import Diagnostic, Level, note
from peerd.model.problems.calls import CallProblem
from peerd.model.problems.policies import PolicyProblem

_Ports = Callable[[Workload], int]
_GAP_CODES = {PolicyProblem.SelectorEmpty.code, PolicyProblem.IstiodMayDropCondition.code}
_PODS = "{pods}"  # in the text of a diagnostic, this stands for the names of all endpoints that have it


def arrive(view: View, caller: Caller, chosen: Chosen, port: _Ports, called: int) -> list[Step]:
    """Return the steps at the *chosen* endpoints of *view*. *called* is the Service's port, or 0."""
    if not chosen:
        return []
    # The Pods of one Deployment run the same program, so one test connection speaks for all of them.
    to_test: dict[tuple[str, int], PodPort] = {}
    for each in chosen:
        if (pod := view.pod(each)) is not None and not _is_probed(pod, port(each)):
            target = PodPort(view.context, each.namespace, each.name, port(each))
            to_test.setdefault((each.workload_name, port(each)), target)

    def port_of(each: Workload) -> Diagnostic:
        return _port(view, each, port(each), to_test.get((each.workload_name, port(each))))

    steps = list(_grouped(view, StepKind.PODS, chosen, port_of))
    steps[0] = msgspec.structs.replace(steps[0], to_test=tuple(to_test.values()))
    reached = {each: share for each, share in chosen.items() if not ends_call(port_of(each))}
    drops = network.to_pods(view, caller, StepKind.PODS, chosen, port)
    return [*drops, *steps, *policy_steps(view, caller, reached, port, called)]


def policy_steps(view: View, caller: Caller, chosen: Chosen, port: _Ports, called: int) -> Iterator[Step]:
    return _grouped(
        view, StepKind.POLICY, chosen, lambda each: _policy(view, caller, each, port(each), called)
    )


def _grouped(
    view: View, kind: StepKind, chosen: Chosen, judge: Callable[[Workload], Diagnostic]
) -> Iterator[Step]:
    """Yield one step for all endpoints with the same diagnostic."""
    groups: dict[Diagnostic, list[Workload]] = defaultdict(list)
    for workload in chosen:
        groups[judge(workload)].append(workload)
    for found, workloads in groups.items():
        names = tuple(each.name for each in workloads)
        share = sum((chosen[each] for each in workloads), Fraction())
        step = step_of(found, kind, view.cluster, share)
        yield msgspec.structs.replace(step, text=step.text.replace(_PODS, listed(names)), endpoints=names)


# -- the port --------------------------------------------------------------------------------------------


def _port(view: View, workload: Workload, port: int, target: PodPort | None) -> Diagnostic:
    pod, place = view.pod(workload), f"port {port} of {_PODS}"
    has_ztunnel = behind_ztunnel(workload)
    if has_ztunnel and view.lacks_ztunnel(workload.node):
        return failure(CallProblem.NoZtunnelOnNode.of(workload.node, _PODS))
    if "//Pod/" not in workload.uid:
        return note(Level.UNKNOWN, f"only a call can show whether {place} answers, which is not a Pod")
    if pod is None:
        return note(Level.OK, f"the call goes to {place}")
    return _program(pod, port, listens=True if target is None else view.objects.listening.get(target))


def _program(pod: Tree, port: int, *, listens: bool | None) -> Diagnostic:
    place, declared = f"port {port} of {_PODS}", sorted(_declared(pod).values())
    if listens or (listens is None and port in declared):
        return note(Level.OK, f"the call goes to {place}" + (", where a program listens" if listens else ""))
    fix = "set the Service's targetPort to the port of the program"
    if declared and port not in declared:
        fix += f" (its containers declare {listed(declared)})"
    if listens is False:
        # The test goes to localhost, so it misses a program that listens only on the Pod's address.
        return failure(CallProblem.NothingListens.of(place, fix), is_sure=port not in declared)
    if declared:
        return failure(CallProblem.PortNotDeclared.of(place, fix), is_sure=False)
    return note(
        Level.UNKNOWN, f"it is not known whether a program listens on {place}", fix="declare that port"
    )


def _containers(pod: Tree) -> list[Tree]:
    return [*(dig(pod, "spec", "containers") or ()), *(dig(pod, "spec", "initContainers") or ())]


def _declared(pod: Tree) -> dict[str | int, int]:
    """Return the TCP ports of a Pod by name, or by number if they have no name."""
    return {
        each.get("name") or each["containerPort"]: each["containerPort"]
        for container in _containers(pod)
        for each in container.get("ports") or ()
        if each.get("protocol", "TCP") == "TCP"
    }


def _is_probed(pod: Tree, port: int) -> bool:
    """Whether the kubelet finds that a program listens on *port*."""
    probes = (
        dig(container, "readinessProbe", kind, "port")
        for container in _containers(pod)
        for kind in ("tcpSocket", "httpGet", "grpc")
    )
    is_ready = condition(pod, "Ready").get("status") == "True"
    return is_ready and any(_declared(pod).get(each, each) == port for each in probes)


# -- policies --------------------------------------------------------------------------------------------


def _policy(view: View, caller: Caller, workload: Workload, port: int, called: int) -> Diagnostic:
    if workload.native_tunnel or view.has_sidecar(workload):
        return note(
            Level.UNKNOWN, f"the sidecar of {_PODS} judges the call", fix="see `istioctl x authz check`"
        )
    if workload.tunnel_protocol is TunnelProtocol.NONE:
        return CallProblem.CalledPodOutsideMesh.of(_PODS).as_warning()
    if not caller.workload.name:
        return note(Level.OK, "policies are judged for a named caller only")
    connection = Connection(caller.identity, caller.address, next(iter(workload.addresses), None), port)
    return _by_ztunnel(view, workload, connection, called)


def _by_ztunnel(view: View, workload: Workload, connection: Connection, called: int) -> Diagnostic:
    answer = admission(workload, view.records.policies, connection)
    who, names, unread = _who(connection), _names(answer), _unread(view, workload)
    if answer.admitted is not False and (denial := _denial_by_newer_ztunnels(view, workload, connection)):
        return denial
    if answer.admitted is None:
        return _undecided(view, workload, answer, connection)
    doubt = _doubt_about_istiod(view, workload, answer, who)
    if answer.admitted:
        text = f"{names} allows {who}" if answer.policies else f"no policy restricts {who}"
        return note(Level.UNKNOWN, unread, fix=ASK_OPERATOR) if unread else doubt or note(Level.OK, text)
    return doubt or _refusal(view, workload, answer, connection, called)


def _denial_by_newer_ztunnels(view: View, workload: Workload, connection: Connection) -> Diagnostic | None:
    """In place of HTTP attributes, istiod leaves an empty match. In a DENY, newer ztunnels take it as met."""
    denials = (
        msgspec.structs.replace(each, rules=tuple(rule.with_empty_matches_met() for rule in each.rules))
        for each in view.records.policies
        if each.action is Action.DENY and applies(each, workload)
    )
    answer = verdict(denials, connection)
    if answer.admitted is not False:
        return None
    caller = f"{_who(connection)}, if ztunnel is 1.31.6, 1.32.2 or later"
    fix = _fix(view, answer, "change or delete that policy")
    return failure(CallProblem.PolicyDenies.of(_names(answer), caller, fix), is_sure=False)


def _doubt_about_istiod(view: View, workload: Workload, answer: Admission, who: str) -> Diagnostic | None:
    """Return a diagnostic if the answer depends on a policy that istiod may not give to its ztunnels."""
    applied = (each for each in view.records.policies if applies(each, workload) and not each.dry_run)
    deciding = [each for each in answer.policies if each.action is Action.DENY] or applied
    problems = view.served.problems_of(*(f"AuthorizationPolicy/{each.resource_name}" for each in deciding))
    gap = next((each for each in problems if each.code in _GAP_CODES), None)
    if gap is None:
        return None
    level, verb = (Level.UNKNOWN, "admit") if answer.admitted else (Level.ERROR, "refuse")
    text = f"the policies {verb} {who}, but see {gap.object}, {gap.field}: {gap.message}"
    return note(level, text, fix=gap.fix, code=gap.code, is_sure=False)


def _undecided(view: View, workload: Workload, answer: Admission, connection: Connection) -> Diagnostic:
    """Judge a connection whose trust domain or source address is not known."""
    who = connection.identity
    if who is not None and not who.trust_domain:
        usual = msgspec.structs.replace(who, trust_domain="cluster.local")
        guess = admission(
            workload, view.records.policies, msgspec.structs.replace(connection, identity=usual)
        )
        if guess.admitted is False and guess.policies[0].action is Action.DENY:
            caller = f"{_who(connection)}, if its trust domain is cluster.local"
            problem = CallProblem.PolicyDenies.of(_names(guess), caller, "change or delete that policy")
            return failure(problem, is_sure=False)
        if guess.admitted is not None:
            text = f"{_names(answer)} allows {_who(connection)} only in some trust domains"
            return note(Level.UNKNOWN, text, fix=ASK_OPERATOR)
    text = f"{_names(answer)} depends on the source address, which is that of {view.cluster}'s gateway"
    return note(Level.UNKNOWN, text, fix="name the caller by its principal")


def _who(connection: Connection) -> str:
    who = connection.identity
    if who is None:
        return "a caller outside the mesh"
    return connection.principal if who.trust_domain else f"the account {who.namespace}/{who.service_account}"


def _refusal(
    view: View, workload: Workload, answer: Admission, connection: Connection, called: int
) -> Diagnostic:
    first, who, names, port = answer.policies[0], _who(connection), _names(answer), connection.port
    if first.name == STATIC_STRICT or first.name.startswith(CONVERTED_PREFIX):
        return failure(CallProblem.StrictModeRefuses.of())
    if first.action is Action.DENY:
        fix = _fix(view, answer, "change or delete that policy")
        return failure(CallProblem.PolicyDenies.of(names, who, fix))
    fix = _fix(
        view,
        answer,
        f"add {who} to a rule for that port" if connection.principal else "add the caller to the mesh",
    )
    if admission(workload, answer.policies, msgspec.structs.replace(connection, port=called)).admitted:
        fix = f"write the Pod's port {port} in the policy, not the Service's port {called}"
    # An ALLOW policy that cannot be read might admit the caller.
    is_sure = not _unread(view, workload)
    return failure(CallProblem.PolicyDoesNotAllow.of(names, who, port, fix), is_sure=is_sure)


def _names(answer: Admission) -> str:
    return f"AuthorizationPolicy {listed(policy.resource_name for policy in answer.policies)}"


def _fix(view: View, answer: Admission, fix: str) -> str:
    """Put before *fix* what is wrong in a rule of the refusing policies, if anything."""
    problems = view.served.problems_of(
        *(f"AuthorizationPolicy/{each.resource_name}" for each in answer.policies)
    )
    in_rules = (each for each in problems if each.field.startswith("spec.rules["))
    return next((f"in {each.field}, {each.message}; {each.fix}, or {fix}" for each in in_rules), fix)


def _unread(view: View, workload: Workload) -> str:
    """Return which policies are missing from the facts, if any."""
    if not view.from_objects:
        return ""
    if not view.objects.has("AuthorizationPolicy", workload.namespace):
        return (
            f"you may not list the AuthorizationPolicies of namespace {workload.namespace} in {view.cluster}"
        )
    if not view.objects.has("AuthorizationPolicy", view.objects.system_namespace):
        return f"you may not list the policies for the whole mesh in {view.cluster}"
    return ""
