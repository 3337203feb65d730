"""Machines beside real clusters: network namespaces on the bridge of the clusters' nodes."""

import json
import os
import shlex
import sys
from contextlib import ExitStack, contextmanager
from ipaddress import ip_address, ip_network
from pathlib import Path

from tests.real.clusters import NAMESPACE, SYSTEM, until
from tests.real.with_istiod import shop
from tests.support.rigs.installed.machine import Lan, Machine

LAN = os.environ.get("PEERD_TEST_MACHINES", "")
"""The nodes' bridge and the first of five free addresses on it, such as `br0,172.30.0.50`."""
ZTUNNEL = os.environ.get("PEERD_TEST_ZTUNNEL", "")
SIDECAR = os.environ.get("PEERD_TEST_SIDECAR", "")
"""A folder with `pilot-agent`, `envoy` and `envoy_bootstrap_tmpl.json`."""
_ASK = Path(__file__).parents[1] / "programs/ask.py"
_NUMBERS = {"legacy": 0, "spare": 1, "worker-1": 2, "worker-2": 3, "old": 4}


@contextmanager
def machine_of(team, name):
    """Yield a machine with routes to east's Pods. Its application answers with east's context and *name*."""
    bridge, first = LAN.split(",")
    pods = (pod["status"] for pod in team.east.items("pod", "--all-namespaces"))
    routes = {
        f"{_block(pod['podIP'])} via {pod['hostIP']}"
        for pod in pods
        if pod.get("podIP") not in {None, pod.get("hostIP")}
    }
    lan = Lan("", bridge, (f"default via {_block(first)[1]}", *routes))
    root = team.operator.folder / f"machine-{name}"
    root.mkdir()
    machine = Machine(lan, str(ip_address(first) + _NUMBERS[name]), Path(ZTUNNEL), root)
    try:
        machine.serve(f"{team.east} {name}")
        yield machine
    finally:
        machine.close()


def _block(address):
    return ip_network(f"{address}/24", strict=False)


def adapted(text, machine):
    """Put the tests' namespaces and a machine's address into a text of the guide."""
    return (
        text.replace("shop", NAMESPACE)
        .replace("istio-system", SYSTEM)
        .replace("203.0.113.5", machine.address)
    )


def follow(team, machine, text):
    """Run commands of the guide with east as the current context. `ssh` and `scp` reach *machine*."""
    current = team.operator.folder / "current-context"
    current.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "east"}))
    exports = f"export PATH={machine.tools}:$PATH KUBECONFIG={current}:$KUBECONFIG"
    text = text.replace("peerd machine remove", "peerd machine remove --yes")
    return team.run(f"{exports}; {adapted(text, machine)}")


def run(machine, command):
    done = machine.run(command, 120)
    assert done.returncode == 0, f"{command}: {done.stderr}\n{machine.words()}"
    return done.stdout


def ask(machine, requests):
    return json.loads(run(machine, shlex.join([sys.executable, str(_ASK), json.dumps(requests)])))


@contextmanager
def without_route_to_gateway_services(machine, cluster):
    """Keep the machine's default route from leading to the cluster IPs of the east-west gateway."""
    meta = cluster.gateways()[0]["metadata"]
    services = cluster.items("service", namespace=meta["namespace"])
    addresses = [
        to["spec"]["clusterIP"] for to in services if to["metadata"]["name"].startswith(meta["name"])
    ]
    assert addresses
    with ExitStack() as stack:
        for address in addresses:
            run(machine, f"ip route add unreachable {address}")
            stack.callback(run, machine, f"ip route del unreachable {address}")
        yield


def wrong_answers(caller, expected):
    """Make one call for each host and path in *expected*, which has the right body or status of each.

    *caller* is a machine, or a cluster and a Pod. A connection that fails has the status 0.
    """
    requests = [(host, path, {}) for host, path in expected]
    if isinstance(caller, Machine):
        answers = ask(caller, requests)
    else:
        answers = shop.ask(caller[0], requests, caller[1])
    return {
        call: (status, body)
        for (call, right), (status, body) in zip(expected.items(), answers, strict=True)
        if right != (body if status == 200 else status)
    }


def expect(calls, seconds=120):
    """Wait until each caller of *calls* gets the right answers. With 0 seconds, the first ones count."""
    for caller, expected in calls.items():
        wrong = []

        def agrees(caller=caller, expected=expected, wrong=wrong):
            wrong[:] = wrong_answers(caller, expected).items()
            return not wrong

        try:
            until(agrees, f"{caller} gets the right answers", seconds)
        except AssertionError as error:
            error.add_note("\n".join(map(str, wrong)))
            raise


def istiod_address(cluster):
    return cluster.get("service", "machines", SYSTEM)["status"]["loadBalancer"]["ingress"][0]["ip"]


@contextmanager
def sidecar_on(machine, cluster, group):
    """Run Istio's agent and Envoy for the machine's inbound calls, with the settings of a WorkloadGroup."""
    name, host = group["metadata"]["name"], f"istiod.{SYSTEM}.svc"
    files = {
        "etc/hosts": f"127.0.0.1 localhost\n{istiod_address(cluster)} {host}\n",
        "etc/certs/root-cert.pem": cluster.get("configmap", "istio-ca-root-cert")["data"]["root-cert.pem"],
        "var/run/secrets/tokens/istio-token": cluster.kubectl("create", "token", name, "--audience=istio-ca"),
    }
    for path, text in files.items():
        (machine.root / path).parent.mkdir(parents=True, exist_ok=True)
        (machine.root / path).write_text(text)
    (machine.root / "etc/istio/proxy").mkdir(parents=True)
    config = {
        "discoveryAddress": f"{host}:15012",
        "binaryPath": f"{SIDECAR}/envoy",
        "proxyBootstrapTemplatePath": f"{SIDECAR}/envoy_bootstrap_tmpl.json",
        "concurrency": 1,
        "readinessProbe": group["spec"]["probe"],
    }
    variables = {
        "CLOUD_PLATFORM": "none",  # stops the agent from querying cloud metadata
        "PROXY_CONFIG": json.dumps(config),
        "XDS_ROOT_CA": "/etc/certs/root-cert.pem",
        "CA_ROOT_CA": "/etc/certs/root-cert.pem",
        "POD_NAME": name,
        "POD_NAMESPACE": NAMESPACE,
        "SERVICE_ACCOUNT": name,
        "INSTANCE_IP": machine.address,
        "ISTIO_META_CLUSTER_ID": cluster.id,
        "ISTIO_META_AUTO_REGISTER_GROUP": name,
        "ISTIO_META_ENABLE_HBONE": "true",
    }
    run(machine, "iptables -t nat -A PREROUTING -p tcp --dport 8080 -j REDIRECT --to-ports 15006")
    # In a PID namespace, Envoy ends together with the agent.
    words = ["env", *map("=".join, variables.items()), "unshare", "--pid", "--kill-child"]
    words += [f"{SIDECAR}/pilot-agent", "proxy", "sidecar"]
    with machine.begin(f"cd {machine.root} && exec {shlex.join(words)} > agent.log 2>&1") as agent:
        try:
            yield
        finally:
            agent.kill()
