"""The view of one name: a call as `peerd explain` follows it, the clusters, problems and changes."""

import shlex
from difflib import get_close_matches
from functools import partial

from msgspec.structs import replace

from peerd.derive.local.pod_facts import pod_uid
from peerd.explain.facts import Call, Objects, Served
from peerd.explain.steps import Destination, Explanation, Result, Step, percent
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.limits import PAGE_ROWS
from peerd.model.address import parse_number
from peerd.model.authorization import PolicyScope
from peerd.model.diagnostic import Diagnostic, Level
from peerd.model.federation import ServedName, ServingCluster
from peerd.model.printable import some
from peerd.model.problems.calls import CallProblem
from peerd.model.routing import Effect
from peerd.observe.page import tables, verdicts
from peerd.observe.page.change_list import draw_changes
from peerd.observe.page.frame import Facts, document, sentence
from peerd.observe.page.markup import Content, Markup, element, name, prose
from peerd.observe.page.table import Choice, Row, Shown, Table, badges, draw, fact_list, reasons, section
from peerd.observe.page.verdicts import badge

_RESULTS = {
    Result.OK: Level.OK,
    Result.WARNING: Level.WARNING,
    Result.UNKNOWN: Level.UNKNOWN,
    Result.SUSPECT: Level.ERROR,
    Result.FAILED: Level.ERROR,
}


def call_of(served: ServedName, choice: Choice) -> Call:
    """Return the call that the reader asks about. A caller without a namespace is in the name's own."""
    namespace, _, pod = choice.caller.removeprefix("pod/").rpartition("/")
    return Call(served.host, parse_number(choice.port) or 0, namespace or served.namespace, pod)


def name_view(facts: Facts, served: ServedName, known: Served, choice: Choice) -> bytes:
    """*known* has the resources that decide the call of `call_of`."""
    call, snapshot = call_of(served, choice), facts.snapshot
    view = View(known)
    nodes = {each.node for each in view.records.workloads.values()}
    lacking = {each.node for each in facts.missing if not each.is_ready}
    view.objects = Objects(ztunnel_nodes=frozenset(nodes - lacking))
    view.is_page = True
    explanation, hints = explain(call, view), []
    # A mistake in the form says nothing about the name.
    if any(step.code == CallProblem.CallerUnknown.code for step in explanation.steps):
        hints.append(_about_caller(call, facts))
        call = replace(call, namespace=served.namespace, pod="")
        explanation = explain(call, view)
    if wrong := [
        step for step in explanation.steps if step.code == CallProblem.NameLacksPort.code and call.port
    ]:
        hints.append(f"{wrong[0].text}; {wrong[0].fix}. The first port is shown.")
        explanation = explain(call := replace(call, port=0), view)
    elif choice.port and not call.port:
        hints.append("A port is a number from 1 to 65535. The first port is shown.")
    explanation, state = _for_readers(explanation), verdicts.served_name(served)[0]
    problems = tables.problems(snapshot, _problems(view, call, served))
    # One cluster never sees the Pods of another, so what is unknown says nothing against a name.
    level = (
        Level.ERROR
        if explanation.fails
        else max([Level.OK, state.severity, *(row.level for row in problems.rows)])
    )
    is_only_explained = explanation.fails and served.effect is not Effect.FAILING
    return document(
        snapshot,
        choice,
        (tables.kind_of_name(served.host, snapshot), served.host),
        (level, prose(explanation.verdict) if is_only_explained else sentence(state, problems)),
        draw(problems, choice) if problems.rows else "",
        draw(_clusters(served, explanation, choice), choice),
        _settings(served),
        _call(call, explanation, choice, snapshot.cluster, hints),
        draw_changes([each for each in facts.changes if each.concerns(served)], snapshot.taken_at, choice),
    )


def _about_caller(call: Call, facts: Facts) -> str:
    start = pod_uid(facts.snapshot.cluster, call.namespace, "")
    pods = [uid.removeprefix(start) for uid in list(facts.pods) if uid.startswith(start)][
        : PAGE_ROWS.value**2
    ]
    close = [pod for pod in pods if pod.startswith(call.pod)] or get_close_matches(call.pod[:63], pods, 1)
    advice = f"Perhaps you mean {call.namespace}/{close[0]}" if close else "Write NAMESPACE/POD"
    return f"The mesh has no Pod {call.namespace}/{call.pod}. {advice}. The call of any Pod is shown."


def _for_readers(explanation: Explanation) -> Explanation:
    """Replace the fix of each unknown step. It names options of the command, which a page does not have."""
    steps = (
        replace(step, fix="run the command below") if step.result is Result.UNKNOWN and step.fix else step
        for step in explanation.steps
    )
    return replace(explanation, steps=tuple(steps))


def _problems(view: View, call: Call, served: ServedName) -> list[Diagnostic]:
    """Leave out links that the name does not come through, and policies of other Pods."""
    links, service = {each.gateway for each in served.clusters}, view.records.service(call)
    members = () if service is None else view.records.members(service)
    listed = {name for each in members for name in each.authorization_policies}
    others = {f"Gateway/{each.key}" for each in view.served.links if each.key not in links} | {
        f"AuthorizationPolicy/{each.resource_name}"
        for each in view.records.policies
        if each.scope is PolicyScope.WORKLOAD_SELECTOR and each.resource_name not in listed
    }
    return [each for each in view.served.problems if each.object not in others]


def _settings(served: ServedName) -> Content:
    settings = {
        "Clusters disagree": served.conflict,
        "Differences": "; ".join(map(str, served.differences)),
        "Policies not compared": some([str(each) for each in served.not_compared]),
        "Steered by": served.steered_by and f"{served.steered_with} in cluster {served.steered_by}",
        "Exported only to": "" if served.exported_to is None else ", ".join(served.exported_to) or "nobody",
    }
    listed = [(title, name(text)) for title, text in settings.items() if text]
    return section("settings", "Settings", fact_list(listed)) if listed else ""


def _call(call: Call, explanation: Explanation, choice: Choice, cluster: str, hints: list[str]) -> Markup:
    target = f"{call.host}:{call.port}" if call.port else call.host
    contexts = ",".join(dict.fromkeys((cluster, *(each.cluster for each in explanation.steps))))
    command = ["peerd", "explain", target, "--from", call.pod or "POD", "-n", call.namespace]
    command_text = element("code", shlex.join([*command, "--contexts", contexts]))
    return section(
        "call",
        "One call, step by step",
        _form(choice),
        (element("p", name(hint), class_="hint", role="status") for hint in hints),
        element("ol", map(_step, explanation.steps), class_="steps"),
        element("p", element("b", element("bdi", prose(explanation.verdict)))),
        element("p", "To look at Pods and into other clusters too: ", command_text, class_="note"),
    )


def _form(choice: Choice) -> Markup:
    hidden = {"name": choice.name} | ({} if choice.refresh else {"refresh": "off"})
    return element(
        "form",
        (element("input", type="hidden", name_=key, value=value) for key, value in hidden.items()),
        element(
            "label",
            "From Pod",
            element("input", name_="from", value=choice.caller, placeholder="NAMESPACE/POD"),
        ),
        element(
            "label", "Port", element("input", name_="port", value=choice.port, inputmode="numeric", size=5)
        ),
        element("button", "Explain"),
        action="/",
        class_="call",
    )


def _step(step: Step) -> Markup:
    verdict = badge(_RESULTS[step.result], step.result.value, step.text, step.fix)
    share = f", {percent(step.share)} of calls" if 0 < step.share < 1 else ""
    place = element("small", "in ", name(step.cluster), share)
    return element(
        "li",
        element("span", badges(verdict)),
        element("span", element("b", step.kind.value), " ", place),
        element("div", reasons((verdict,))),
    )


def _clusters(served: ServedName, explanation: Explanation, choice: Choice) -> Table:
    destinations = {each.cluster: each for step in explanation.steps for each in step.destinations}
    rows = [Row(verdicts.serving(each).severity, each.cluster, each) for each in served.clusters]
    return Table(
        "clusters",
        "Clusters",
        "cluster",
        ("Cluster", "Healthy endpoints", "Share of calls"),
        rows,
        partial(_cluster, destinations, choice),
        "No cluster exports this name.",
    )


def _cluster(destinations: dict[str, Destination], choice: Choice, cluster: ServingCluster) -> Shown:
    destination, verdict = destinations.get(cluster.cluster), verdicts.serving(cluster)
    if destination is not None and destination.reason != cluster.reason and verdict.severity <= Level.OK:
        verdict = badge(Level.INFO, destination.reason.replace("-", " "), f"it {destination.text}")
    cells = (
        "?" if cluster.healthy is None else f"{cluster.healthy:,}",
        "?" if destination is None else percent(destination.share),
    )
    if not cluster.gateway:
        return Shown(cluster.cluster, "this cluster", (verdict,), cells)
    href = choice.view(peer=cluster.gateway)
    return Shown(cluster.cluster, f"Gateway {cluster.gateway}", (verdict,), cells, href=href)
