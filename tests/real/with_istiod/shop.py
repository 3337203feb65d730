"""An application behind waypoints, and the ways to call it."""

import json
import re

import yaml
from click.testing import CliRunner

from peerd.cli.main import main
from tests.real.clusters import NAMESPACE, Cluster, conditions, until
from tests.real.pods import cpu, named, pod_spec

GATEWAY_API = "gateway.networking.k8s.io"
CLIENT, WAYPOINT = "client", "waypoint"
SCOPE = "solo.io/service-scope"
ROUTED = "peering.peerd.io/Routed"
EVERYWHERE = {"istio.io/global": "true"}
WITH_GLOBAL_NAME = EVERYWHERE | {SCOPE: "global"}
BEHIND_WAYPOINT = {"istio.io/use-waypoint": WAYPOINT}


def ordinary(name):
    return f"{name}.{NAMESPACE}.svc.cluster.local"


def pod(name, answer, labels=None):
    """Return a server's Pod. Without a CPU request, it would take seconds to answer on full cores."""
    spec = pod_spec("witness", answer, resources=cpu("25m"), ports=[{"name": "web", "containerPort": 8080}])
    spec["terminationGracePeriodSeconds"] = 0
    return named("v1", "Pod", name, {"pod": name} | (labels or {})) | {"spec": spec}


def service(name, labels, selector=None):
    """By default it selects by a label of its own, so that several Services can share a Pod."""
    spec = {
        "selector": selector or {name: "yes"},
        "ports": [{"name": "http", "port": 80, "targetPort": 8080}],
    }
    return named("v1", "Service", name, labels) | {"spec": spec}


def gateway(name, kind, /, **listener):
    spec = {"gatewayClassName": kind, "listeners": [listener]}
    return named(f"{GATEWAY_API}/v1", "Gateway", name) | {"spec": spec}


def ingress(*hosts, name="door"):
    """Return a route by which the ingress gateway sends a request to the host in its header `to`."""

    def backend(host):
        first = host.partition(".")[0]
        return (
            {"name": first}
            if host == ordinary(first)
            else {"group": "networking.istio.io", "kind": "Hostname", "name": host}
        )

    rules = [
        {
            "matches": [{"headers": [{"name": "to", "value": host}]}],
            "backendRefs": [backend(host) | {"port": 80}],
        }
        for host in hosts
    ]
    return named(f"{GATEWAY_API}/v1", "HTTPRoute", name) | {
        "spec": {"parentRefs": [{"name": "door"}], "rules": rules}
    }


def to_service(name):
    return {"group": "", "kind": "Service", "name": name}


def policy(name, action, target=None, namespace=NAMESPACE, **operation):
    spec = {"targetRefs": [target or to_service(name)], "action": action}
    spec["rules"] = [{"to": [{"operation": operation}]}]
    return named("security.istio.io/v1", "AuthorizationPolicy", name, namespace=namespace) | {"spec": spec}


def ready(cluster, *pods):
    cluster.kubectl("wait", "pod", *pods, "--for=condition=Ready", "--timeout=3m")


def ask(cluster, requests, caller=CLIENT):
    command = "exec", caller, "--container=program", "--", "python3", "/programs/ask.py", json.dumps(requests)
    return [tuple(each) for each in json.loads(cluster.kubectl(*command))]


def expect(cluster, requests, statuses, caller=CLIENT):
    """Wait until the *requests* get these *statuses*."""
    answers = []

    def agrees():
        answers[:] = ask(cluster, requests, caller)
        return [status for status, _ in answers] == statuses

    try:
        until(agrees, f"{cluster} gets the right answers", seconds=90)
    except AssertionError as error:
        wrong = (each for each in zip(requests, statuses, answers, strict=True) if each[1] != each[2][0])
        error.add_note("\n".join(map(str, wrong)))
        raise


def answered_by(cluster, host, expected, caller="one", count=10):
    """Wait until exactly these bodies, or statuses of errors, come back."""
    answers = []

    def agrees():
        answers[:] = ask(cluster, [(host, "/", {})] * count, caller)
        return {body if status == 200 else status for status, body in answers} == expected

    try:
        until(agrees, f"{expected} answer {host} in {cluster}", seconds=120)
    except AssertionError as error:
        error.add_note(str(set(answers)))
        raise


def tell(cluster, server, path):
    """Call a server from inside its own Pod."""
    return ask(cluster, [("localhost:8080", path, {})], server)[0][1]


def seen(cluster, server):
    return json.loads(tell(cluster, server, "/seen"))


def in_status(cluster, name, pattern):
    """Wait until a condition of a Service matches *pattern*."""

    def search():
        messages = (each["message"] for each in conditions(cluster.get("service", name)).values())
        return re.search(pattern, "\n".join(messages))

    return until(search, f"the status of {name} in {cluster} says {pattern}", seconds=90)


def routed_to(cluster, service):
    """Return the ids of the clusters that a Service's condition `Routed` names."""
    message = conditions(service).get(ROUTED, {}).get("message", "")
    called = "".join(re.findall(" go to ([^;]+)", message)[:1]).replace("this cluster", cluster.id)
    return {part.split()[0] for part in called.split(", ") if part}


def expect_routed(cluster, name, contexts):
    """Wait until a Service's condition `Routed` names exactly these clusters. Without any, it is false."""
    ids, said = {Cluster(context).id for context in contexts}, {"status": "", "message": ""}

    def agrees():
        service = cluster.get("service", name)
        said.update(conditions(service).get(ROUTED, {}))
        return routed_to(cluster, service) == ids and said["status"] == str(bool(ids))

    try:
        until(agrees, f"Routed of {name} in {cluster} names {ids}", seconds=60)
    finally:
        print(f"\n{cluster}: Routed={said['status']}: {said['message']}", end="")


def follow_advice(cluster, name, tree):
    """Add to the object *tree* what the status of the Service *name* asks for."""
    field, values = in_status(
        cluster, name, r"add to [a-z ]*(spec\.[\w.\[\]]+)[a-z ]*: ([^;|\[\n]+)"
    ).groups()
    path = "/" + "/".join(re.findall(r"\w+", field)) + "/-"
    patch = [{"op": "add", "path": path, "value": each} for each in yaml.safe_load(f"[{values}]")]
    cluster.kubectl(
        "patch", "--filename=-", "--type=json", f"--patch={json.dumps(patch)}", text=json.dumps(tree)
    )


def explain(clusters, host, path, headers, caller=CLIENT):
    """Explain a request of the *caller* in the first of *clusters*."""
    command = [
        *("explain", f"http://{host}{path}", f"--from={NAMESPACE}/{caller}", "--output=json", "--no-connect"),
        f"--contexts={','.join(each.context for each in clusters)}",
        *(f"--header={name}: {value}" for name, value in headers.items()),
    ]
    done = CliRunner().invoke(main, command, catch_exceptions=False)
    assert done.exit_code in {0, 1}, done.output
    return json.loads(done.stdout)
