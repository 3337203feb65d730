"""For mistakes and faults at every hop, a real call and `peerd explain` agree, and it names the cause."""

import json
import multiprocessing
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

import pytest
from click.testing import CliRunner

from peerd.cli.main import main
from tests.real import faults, sample
from tests.real.clusters import GATEWAYS, NAMESPACE, at_once, until
from tests.real.pods import OUTSIDE_MESH, named, pod_spec
from tests.real.sample import host

SCOPE = "solo.io/service-scope"
GLOBAL = {SCOPE: "global"}
SECURITY = "security.istio.io/v1"


class Case(NamedTuple):
    """`hop` is where the call ends, or empty if it works. The verdict has the `words`.

    `{west}` stands for the id of that cluster.
    """

    target: str
    hop: str
    words: str
    caller: str = "client"

    def filled(self, mesh):
        return Case(*(each.format(west=mesh.west.id) for each in self))


HEALTHY = {
    "two other clusters": Case(host(sample.SHARED), "", "The call works"),
    "a named port": Case(host("named"), "", "The call works"),
    "a port that no container declares": Case(host("undeclared"), "", "The call works"),
    "a policy that allows the caller": Case(f"{host('ruled')}:81", "", "The call works"),
    "a waypoint in the other cluster": Case(host("behind"), "", "The call works"),
    "a short name": Case("near", "", "The call works"),
    "the name of one cluster": Case(host("{west}.single"), "", "The call works"),
    "weights that send all calls away": Case(host("steered"), "", "answered in {west}."),
    "a local Pod of a global name": Case(host("near"), "", "The call works"),
}
MISTAKES = {
    "a caller outside the mesh": Case(host("named"), "caller", "dataplane-mode=none", "outsider"),
    "a caller without DNS capture": Case(host("named"), "name", "dns-capture=false", "no-dns"),
    "a misspelt name": Case(host("only-wst"), "name", f"you mean {host('only-west')}"),
    "no scope": Case(host("private"), "name", "is not global"),
    "the scope as an annotation": Case(host("annotated"), "name", "as an annotation"),
    "an unknown scope": Case(host("misspelt"), "name", "'globl' is not one of"),
    "an export to another cluster": Case(host("chosen"), "name", "exports it only to elsewhere"),
    "the ordinary name of a remote Service": Case("only-west", "name", "call the global name"),
    "the Pod's port instead of the Service's": Case(f"{host('named')}:8080", "name", "call port 80"),
    "a local waypoint without Pods": Case("unguarded", "waypoint", "has no ready Pod"),
    "a remote waypoint without Pods": Case(host("abandoned"), "waypoint", "has no ready Pod"),
    "a port that only our Service has": Case(f"{host('uneven')}:81", "gateway", "has no port 81"),
    "a selector that matches nothing": Case(host("empty"), "pods", "no running Pod matches"),
    "no ready Pod": Case(host("unready"), "pods", "fails its readiness check"),
    "Pods outside the mesh": Case(host("outside"), "pods", "outside ambient"),
    "an unknown port name": Case(host("misnamed"), "pods", "targetPort 'web'"),
    "a wrong targetPort": Case(host("misnumbered"), "pods", "nothing listens on port 7000"),
    "a policy that allows another account": Case(f"{host('ruled')}:82", "policy", "no rule of"),
    "a policy that denies the caller": Case(f"{host('ruled')}:83", "policy", "/deny denies"),
    "a policy with the Service's port": Case(f"{host('ruled')}:84", "policy", "the Pod's port 8084"),
    "an HTTP rule without a waypoint": Case(f"{host('ruled')}:85", "policy", "cannot see methods"),
    "plain text to a strict Pod": Case("near", "policy", "mode STRICT", "outsider"),
}


def _pod(name, answer, *ports, labels=None, annotations=None, **container):
    spec = pod_spec("server", answer, *ports, resources={}, **container) | {
        "terminationGracePeriodSeconds": 0
    }
    tree = named("v1", "Pod", name, {"app": name, **(labels or {})}) | {"spec": spec}
    tree["metadata"]["annotations"] = annotations or {}
    return tree


def _service(name, app, targets=None, labels=GLOBAL, annotations=None):
    ports = [
        {"name": f"p{port}", "port": port, "targetPort": to} for port, to in (targets or {80: 8080}).items()
    ]
    tree = named("v1", "Service", name, labels) | {"spec": {"selector": {"app": app}, "ports": ports}}
    tree["metadata"]["annotations"] = annotations or {}
    return tree


def _waypoint(name):
    """The Pods of such a waypoint are plain servers that answer by themselves."""
    spec = {
        "gatewayClassName": "no-controller",
        "listeners": [{"name": "mesh", "port": 15008, "protocol": "HBONE"}],
    }
    return [
        named("gateway.networking.k8s.io/v1", "Gateway", name) | {"spec": spec},
        _service(name, name, {15008: 15008}, {}),
    ]


def _policy(name, action, *rules):
    spec = {"selector": {"matchLabels": {"app": "ruled"}}, "action": action, "rules": rules}
    return named(SECURITY, "AuthorizationPolicy", name) | {"spec": spec}


def _rule(port, account="default", **operation):
    source = {"principals": [f"*/ns/{NAMESPACE}/sa/{account}"]}
    return {"from": [{"source": source}], "to": [{"operation": {"ports": [str(port)], **operation}}]}


def _in_east(east, west):
    strict = {"selector": {"matchLabels": {"app": "client"}}, "mtls": {"mode": "STRICT"}}
    return [
        _pod("client", east.context),
        _pod("outsider", "", labels=OUTSIDE_MESH),
        _pod("no-dns", "", annotations={"ambient.istio.io/dns-capture": "false"}),
        _service("near", "client"),
        _service("steered", "client", annotations={"peering.peerd.io/weights": f"{east.id}=0,{west.id}=100"}),
        _service("uneven", "nobody", {80: 8080, 81: 8080}),
        _service("unguarded", "client", labels={"istio.io/use-waypoint": "dead"}),
        *_waypoint("dead"),
        named(SECURITY, "PeerAuthentication", "strict") | {"spec": strict},
    ]


def _in_west(west):
    name = west.context
    return [
        _pod("plain", name, "9090", ports=[{"name": "http", "containerPort": 8080}]),
        _pod("ruled", name, *(str(port) for port in range(8081, 8086))),
        _pod("unready", name, readinessProbe={"tcpSocket": {"port": 1}}),
        _pod("outside", name, labels=OUTSIDE_MESH),
        _pod("alive", name),
        _service("named", "plain", {80: "http"}),
        _service("undeclared", "plain", {80: 9090}),
        _service("near", "plain"),
        _service("steered", "plain"),
        _service("single", "plain", annotations={"peering.peerd.io/cluster-names": "true"}),
        _service("chosen", "plain", annotations={"peering.peerd.io/export-to": "elsewhere"}),
        _service("private", "plain", labels={}),
        _service("annotated", "plain", labels={}, annotations=GLOBAL),
        _service("misspelt", "plain", labels={SCOPE: "globl"}),
        _service("uneven", "plain"),
        _service("empty", "plane"),
        _service("unready", "unready"),
        _service("outside", "outside"),
        _service("misnamed", "plain", {80: "web"}),
        _service("misnumbered", "plain", {80: 7000}),
        _service("ruled", "ruled", {port: 8000 + port for port in range(81, 86)}),
        _service("behind", "plain", labels=GLOBAL | {"istio.io/use-waypoint": "alive"}),
        _service("abandoned", "plain", labels=GLOBAL | {"istio.io/use-waypoint": "dead"}),
        *_waypoint("alive"),
        *_waypoint("dead"),
        _policy(
            "allow",
            "ALLOW",
            _rule(8081),
            _rule(8082, "other"),
            _rule(8083),
            _rule(84),
            _rule(8085, methods=["GET"]),
        ),
        _policy("deny", "DENY", _rule(8083)),
    ]


@contextmanager
def _applied(cluster, objects):
    cluster.apply(*objects)
    try:
        for name in (each["metadata"]["name"] for each in objects if each["kind"] == "Gateway"):
            status = {"addresses": [{"type": "Hostname", "value": f"{name}.{NAMESPACE}.svc.cluster.local"}]}
            patch = f"--patch={json.dumps({'status': status})}"
            cluster.kubectl("patch", f"{GATEWAYS}/{name}", "--subresource=status", "--type=merge", patch)
        yield
    finally:
        listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        cluster.kubectl("delete", "--filename=-", "--wait=false", text=listed)


@pytest.fixture(scope="module")
def mistakes(mesh):
    """All mistakes exist at once. East's objects come first, so its Services are the older ones."""
    plans = {mesh.east: _in_east(mesh.east, mesh.west), mesh.west: _in_west(mesh.west)}
    with _applied(mesh.east, plans[mesh.east]), _applied(mesh.west, plans[mesh.west]):
        for cluster, objects in plans.items():
            pods = [f"pod/{each['metadata']['name']}" for each in objects if each["kind"] == "Pod"]
            cluster.kubectl("wait", *pods, "--for=jsonpath={.status.phase}=Running", "--timeout=3m")
        healthy = [case.filled(mesh) for case in HEALTHY.values()]
        until(lambda: all(_answers(mesh, healthy).values()), "the healthy names answer", pause=2)
        yield


def _answers(mesh, cases):
    """Make the calls, and return who has answered each: a context, or "" if it failed."""

    def call(caller):
        targets = [case.target for case in cases if case.caller == caller]
        return json.loads(mesh.east.kubectl("exec", caller, "--", "python3", "/programs/once.py", *targets))

    callers = list({case.caller for case in cases})
    answers = dict(zip(callers, at_once(call, callers), strict=True))
    return {case: answers[case.caller][case.target] for case in cases}


def _explain(mesh, case):
    contexts = ",".join(cluster.context for cluster in mesh)
    words = [case.target, "--from", f"{NAMESPACE}/{case.caller}", "--contexts", contexts, "-o", "json"]
    done = CliRunner().invoke(main, ["explain", *words], catch_exceptions=False)
    assert done.exit_code in {0, 1}, done.output
    report = json.loads(done.stdout)
    assert report["success"] == (done.exit_code == 0)
    return report


def _disagreements(mesh, cases):
    cases = {what: case.filled(mesh) for what, case in cases.items()}
    answers = _answers(mesh, cases.values())
    # A new process for each command would take three times as long.
    with ProcessPoolExecutor(4, multiprocessing.get_context("spawn")) as processes:
        reports = list(processes.map(partial(_explain, mesh), cases.values()))
    wrong, contexts = [], {cluster.id: cluster.context for cluster in mesh}
    for (what, case), report in zip(cases.items(), reports, strict=True):
        answer, hop = answers[case], (report["cause"] or {}).get("hop", "")
        print(
            f"\n{what}: {f'{answer} answers' if answer else 'the call fails'}\n  {report['verdict']}", end=""
        )
        expected = report["success"] == bool(answer) == (not case.hop) and hop == case.hop
        clusters = [contexts[each["cluster"]] for each in report["hops"] if each["hop"] == "pods"]
        if not expected or case.words not in report["verdict"] or (answer and answer not in clusters):
            wrong.append(what)
    return wrong


@pytest.mark.usefixtures("mistakes")
def test_explain_agrees_with_real_calls_on_mistakes_and_healthy_variants(mesh):
    assert _disagreements(mesh, HEALTHY | MISTAKES) == []


@pytest.mark.usefixtures("mistakes")
def test_explain_agrees_with_real_calls_while_a_gateway_is_blocked(mesh):
    blocked = Case(host(sample.ONLY_WEST), "gateway", "does not answer peerd's probes")
    moved = HEALTHY["two other clusters"]
    with faults.hbone_blocked(mesh.west, faults.REFUSE):
        until(lambda: not _explain(mesh, blocked)["success"], "peerd notices the fault")
        wrong = _disagreements(mesh, {"a blocked gateway": blocked, "a way around it": moved})
        (hop,) = (each for each in _explain(mesh, moved)["hops"] if each["clusters"])
    until(lambda: mesh.west.id in _explain(mesh, moved)["verdict"], "west gets calls again", pause=5)
    assert wrong == []
    assert {each["cluster"]: each["reason"] for each in hop["clusters"]}[mesh.west.id] == "unreachable"
