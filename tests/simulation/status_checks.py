"""Asks each view of a replica whether the calls of its names work. All must give the same answer."""

import re

import msgspec

from peerd.app.snapshot import take_snapshot
from peerd.explain.facts import Call
from peerd.explain.served import collect
from peerd.explain.trace import explain
from peerd.explain.view import View
from peerd.limits import METRIC_NAMES
from peerd.model.call_status import CallState
from peerd.model.diagnostic import Level
from peerd.model.steps import run_to_end
from peerd.observe.call import cluster_facts
from peerd.observe.metrics import render_metrics
from peerd.observe.names import names_page
from peerd.observe.page import tables
from peerd.observe.page.table import Choice
from peerd.operate.check.calls import calls
from peerd.status.call_status import fails_at_backend, state_of
from peerd.status.service_conditions import ROUTED
from peerd.status.shared_services import shared_service
from tests.support.builders import checked_facts

WORKS, MOVED, FAILS = "works", "moved", "fails"
GREEN_SECONDS = 15
"""No view that asks peerd says for longer that failing calls work."""
_SERIES = re.compile(
    r'^peerd_name_trouble_since\{host="(.*)",service_namespace="(.*)",state="(.*)"\}', re.MULTILINE
)


def answers(peerd):
    """Return what each view says, by the name's key. A view that does not know a name is left out."""
    snapshot, names = run_to_end(take_snapshot(peerd)), peerd.world.served_names
    rows = msgspec.to_builtins(names_page(names, {}))["names"]
    # Names without an alarm, such as those of single Pods, are left out of the metrics and of `status`.
    rows = {f"{to['namespace']}/{to['host']}": to for to in rows if not (to["trouble"] or {}).get("expected")}
    views = {
        "/debug/names": {key: _of_state((row["trouble"] or {}).get("state")) for key, row in rows.items()},
        "the page": dict(_on_page(snapshot, names)),
        "the metrics": _in_metrics(snapshot, rows),
        "status": _in_status(snapshot.cluster, names, rows),
    }
    if peerd.own_cluster is not None:
        views["status --services"] = dict(_of_services(peerd.own_cluster.publishing.statuses))
    return {key: {view: said[key] for view, said in views.items() if key in said} for key in rows}


def explained(peerd, key):
    namespace, _, host = key.partition("/")
    call, cluster = Call(host, 0, namespace), cluster_facts(run_to_end(take_snapshot(peerd)))
    return explain(call, View(run_to_end(collect(call, cluster, peerd.store, peerd.world.served_names))))


def disagreements(replica, has_pods=()):
    """Yield the names on which views disagree. *has_pods* has the truth for some names, by their keys."""
    has_pods = dict(has_pods)
    for key, said in answers(replica.peerd).items():
        fails = FAILS in said.values()
        if len(set(said.values())) > 1:
            yield f"{replica.name} says of {key}: {said}"
        elif has_pods.get(key) is fails:
            yield f"{replica.name} says of {key}, which has {'some' if fails else 'no'} Pods: {said}"
        elif fails and not _explain_agrees(replica.peerd, key):
            yield f"{replica.name} says that calls to {key} fail, but explain does not"


def _explain_agrees(peerd, key):
    """Explain follows one call of any Pod. If only some routes, ports or callers fail, a note must say so."""
    explanation, name = explained(peerd, key), peerd.world.served_names._status[key]
    only_some = fails_at_backend(name) or state_of(name) is CallState.SOME_FAIL
    cause = peerd.world.served_names.get(key).trouble.cause
    return explanation.fails or (only_some and any(cause in note for note in explanation.notes))


def of_condition(routed):
    """*routed* is the condition Routed, as the API server has it."""
    return FAILS if routed["status"] != "True" else MOVED if routed["reason"] == "Moved" else WORKS


def _of_state(state):
    return WORKS if state is None else MOVED if state == "moved" else FAILS


def _on_page(snapshot, names):
    """A name can have further badges, such as one for a conflict."""
    table = tables.shared_names(snapshot, names, Choice({}))
    for row in table.rows:
        badges = {badge.code for badge in table.show(row.item).verdicts if badge.code.startswith("Calls")}
        assert row.level > Level.OK or not badges
        yield row.item, WORKS if not badges else MOVED if badges == {"CallsAvoidCluster"} else FAILS


def _in_metrics(snapshot, keys):
    series = _SERIES.findall(run_to_end(render_metrics(snapshot)).decode())
    listed = {f"{namespace}/{host}": _of_state(state) for host, namespace, state in series}
    return listed if len(listed) >= METRIC_NAMES.value else dict.fromkeys(keys, WORKS) | listed


def _in_status(cluster, names, keys):
    page = msgspec.to_builtins(names_page(names, {"affected": "true"}))
    here = checked_facts.cluster(
        cluster, replicas=(checked_facts.replica(cluster, **{"affected names": page}),)
    )
    by_host = {
        detail.partition(":")[0]: MOVED if finding.code == "CallsAvoidCluster" else FAILS
        for line in calls(here, checked_facts.mesh(here))
        for finding in line.findings
        for detail in finding.details
    }
    return {key: by_host.get(key.partition("/")[2], WORKS) for key in keys}


def _of_services(statuses):
    """Yield the conditions that Services would get now, if they describe the ordinary name."""
    for key in statuses.shared():
        kind, conditions = statuses.current(key)
        row = shared_service(kind, key, conditions)
        for routed in (to for to in conditions if to.type == ROUTED and row.shares_of.endswith(".local")):
            yield f"{row.namespace}/{row.shares_of}", of_condition(msgspec.to_builtins(routed))
