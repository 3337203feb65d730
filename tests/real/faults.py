"""Faults. A Pod in the cluster makes each one, and repairs it at a deadline or when the test is gone."""

import math
import random
import time
from collections import defaultdict
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from urllib.parse import urlsplit

from tests.real import istio
from tests.real.clusters import FOR_TESTS, NAMESPACE, SYSTEM, at_once, conditions, until
from tests.real.pods import OUTSIDE_MESH, PLATFORM, Program, named, pod_spec, running

VANISH = "--jump DROP"
REFUSE = "--jump REJECT --reject-with tcp-reset"
_HBONE = 15008
_RBAC = "rbac.authorization.k8s.io"


@dataclass
class Fault:
    began: float
    """When the first rule was about to be set."""
    complete: float
    """When the last rule was set."""
    repaired: float = math.inf
    """When the repair was ordered."""


def hbone_blocked(cluster, verdict):
    """Block calls into *cluster*. The control planes stay connected."""
    return _firewall(cluster, [(pod, _closed(_HBONE, verdict)) for pod in _gateway_pods(cluster)])


def cut_off(cluster, verdict, others, callers=()):
    """Block calls into *cluster*, and its links with the *others* in both directions.

    The Pods *callers* of that cluster cannot call the others either.
    """
    plan = [
        (pod, [rule for port in _outer_ports(pod) for rule in _closed(port, verdict)])
        for pod in _gateway_pods(cluster)
    ]
    rules = _no_way_out(cluster, others, verdict)
    plan += [(pod, rules) for pod in (*cluster.pods(cluster.peerd()), *callers)]
    return _firewall(cluster, plan)


@contextmanager
def cut_off_from_istiod(cluster, other):
    """Drop calls into Istio's own gateway, and keep the istiod of *other* from the cluster's API server."""
    gateways = cluster.items("pod", f"--selector={istio.GATEWAY_PODS}", namespace=SYSTEM)
    istiods = other.items("pod", "--selector=app=istiod", namespace=SYSTEM)
    host = urlsplit(istio.api_server(cluster)["server"]).hostname
    rules = [f"OUTPUT --destination {host} {VANISH}", f"INPUT --source {host} {VANISH}"]
    with _firewall(other, [(pod, rules) for pod in istiods]), vanished(cluster, gateways) as fault:
        yield fault


def kept_in(cluster, pods, others):
    """Keep some *pods* of a cluster from the gateways of the *others*."""
    rules = _no_way_out(cluster, others, REFUSE)
    return _firewall(cluster, [(pod, rules) for pod in pods])


def _no_way_out(cluster, others, verdict):
    dialled = _ports(service for other in others for service in other.gateways("service"))
    dialled -= _ports([cluster.get("service", "kubernetes", "default")])
    rules = [f"OUTPUT --protocol tcp --dport {port} {verdict}" for port in sorted(dialled)]
    if verdict == VANISH:  # otherwise an open connection would still receive data for a while
        rules += [f"INPUT --protocol tcp --sport {port} {verdict}" for port in sorted(dialled)]
    return rules


def gateway_shut_out(cluster):
    """Keep the gateway of *cluster* from its own Pods, as a wrong NetworkPolicy does."""
    rule = f"OUTPUT --protocol tcp --dport {_HBONE} {VANISH}"
    return _firewall(cluster, [(pod, [rule]) for pod in _gateway_pods(cluster)])


def vanished(cluster, pods):
    """Drop the tunnels of *pods*. The Pods stay ready."""
    return _firewall(cluster, [(pod, _closed(_HBONE, VANISH)) for pod in pods])


def silent(cluster, pods):
    """Drop all packets of *pods*, as when their node dies."""
    return _firewall(cluster, [(pod, [f"INPUT {VANISH}", f"OUTPUT {VANISH}"]) for pod in pods])


def api_server_away(cluster, pods):
    """Keep *pods* from their own API server. The tests still reach it."""
    return address_dead(cluster, pods, cluster.get("service", "kubernetes", "default")["spec"]["clusterIP"])


def address_dead(cluster, pods, *addresses):
    """Drop all packets between *pods* and IP addresses, such as that of another cluster's load balancer."""
    ways = "OUTPUT --destination", "INPUT --source"
    rules = [f"{way} {address} {VANISH}" for address in addresses for way in ways]
    return _firewall(cluster, [(pod, rules) for pod in pods], 420)


def far_away(cluster, *, delay, loss, seconds):
    """Add *delay* to each round trip of calls into *cluster*, and lose a share of packets both ways."""
    held = f"OUTPUT --protocol tcp --sport {_HBONE} --jump NFQUEUE --queue-bypass"
    lost = _closed(_HBONE, f"--match statistic --mode random --probability {loss} {VANISH}")
    return _firewall(cluster, [(pod, [held, *lost]) for pod in _gateway_pods(cluster)], seconds, delay)


def lossy(cluster, *, share, seconds=300):
    """Lose a *share* of the packets to and from the gateway of *cluster*."""
    verdict = f"--match statistic --mode random --probability {share} {VANISH}"
    return _at_outer_ports(cluster, lambda port: _closed(port, verdict), seconds)


def half_of_the_connections_lost(cluster, *, seconds=300):
    """Drop connections into *cluster* by a bit of their source port, as a broken route of two does (IPv4)."""
    half = f'--match u32 --u32 "0>>22&0x3C@0>>17&0x1=0" {VANISH}'
    return _at_outer_ports(cluster, lambda port: [f"INPUT --protocol tcp --dport {port} {half}"], seconds)


def forgetful_firewall(cluster):
    """Drop the packets of the connections into *cluster* that are open now. New ones work."""
    return _at_outer_ports(cluster, lambda port: _forgotten(port, "INPUT", "OUTPUT"))


def own_connections_forgotten(cluster, pods):
    """Do that only for the tunnels that *pods* have opened."""
    return _firewall(cluster, [(pod, _forgotten(_HBONE, "OUTPUT", "INPUT")) for pod in pods])


def _forgotten(port, there, back):
    """Return rules for the chains of both directions. The last rule is inserted in front of the others."""
    mark = random.randrange(1, 2**15) << 16  # Istio's marks have the lower bits
    old = f"--match connmark ! --mark {mark} {VANISH}"
    return [
        f"{back} --protocol tcp --sport {port} {old}",
        f"{there} --protocol tcp --dport {port} {old}",
        f"{there} --protocol tcp --dport {port} --syn --jump CONNMARK --set-mark {mark}",
    ]


def _at_outer_ports(cluster, rules, seconds=300):
    plan = [
        (pod, [rule for port in _outer_ports(pod) for rule in rules(port)]) for pod in _gateway_pods(cluster)
    ]
    return _firewall(cluster, plan, seconds)


def _outer_ports(gateway_pod):
    ports = gateway_pod["spec"]["containers"][0]["ports"]
    return [port["containerPort"] for port in ports if port["name"] in {"hbone", "peers", "sidecars"}]


def _gateway_pods(cluster):
    pods = [pod for gateway in cluster.gateways() for pod in cluster.pods(gateway)]
    assert pods, f"{cluster} has no east-west gateway that peerd runs"
    return pods


def _closed(port, verdict):
    """Return rules that also hit open connections. A refusal must still get out."""
    inward = f"INPUT --protocol tcp --dport {port} {verdict}"
    return [inward] if verdict == REFUSE else [inward, f"OUTPUT --protocol tcp --sport {port} {verdict}"]


def _ports(services):
    ports = [port for service in services for port in service["spec"]["ports"]]
    numbers = {port.get(key) for port in ports for key in ("port", "targetPort", "nodePort")}
    return {number for number in numbers if isinstance(number, int)}


def _firewall(cluster, plan, seconds=300, delay=0):
    """Set rules inside Pods. *plan* has pairs of a Pod and its rules."""
    nodes = defaultdict(list)
    for pod, rules in plan:
        families = ["ip6tables" if ":" in each["ip"] else "iptables" for each in pod["status"]["podIPs"]]
        order = {"uid": pod["metadata"]["uid"], "families": families, "rules": rules}
        nodes[pod["spec"]["nodeName"]].append(order)
    return _made(
        cluster, "firewall", {node: {"pods": pods, "delay": delay} for node, pods in nodes.items()}, seconds
    )


def frozen(cluster, pod):
    """Stop the processes of a Pod. Its ports still accept connections."""
    return _signalled(cluster, pod, "SIGSTOP")


@contextmanager
def killed(cluster, pod):
    """Kill the processes of a Pod. Enter when the kubelet has started them again, and they are ready."""

    def is_back():
        now = cluster.get("pod", pod["metadata"]["name"], pod["metadata"]["namespace"])
        return (
            set(_containers(now)).isdisjoint(_containers(pod))
            and conditions(now)["Ready"]["status"] == "True"
        )

    with _signalled(cluster, pod, "SIGKILL") as fault:
        until(is_back, f"{pod['metadata']['name']} in {cluster} is back")
    yield fault


def _containers(pod):
    return [status["containerID"].rpartition("/")[2] for status in pod["status"]["containerStatuses"]]


def _signalled(cluster, pod, signal):
    orders = {"containers": _containers(pod), "signal": signal}
    return _made(cluster, "interrupt", {pod["spec"]["nodeName"]: orders}, 300)


@contextmanager
def _made(cluster, name, nodes, seconds):
    """Let the program *name* make a fault. *nodes* has its orders for each node."""
    with ExitStack() as stack:
        # All Pods start first, so that the fault begins on all nodes at the same time.
        programs = [stack.enter_context(_on_node(cluster, name, node)) for node in nodes]
        for program, orders in zip(programs, nodes.values(), strict=True):
            program.order(seconds, **orders)
        fault = Fault(
            began=min(each.our_time(each.first_line()["began"]) for each in programs),
            complete=max(each.our_time(each.first_line()["complete"]) for each in programs),
        )
        yield fault
        fault.repaired = time.monotonic()


def _on_node(cluster, program, node):
    spec = pod_spec(program, securityContext={"privileged": True, "runAsUser": 0})
    spec |= {"hostPID": True, "tolerations": [{"operator": "Exists"}], "nodeName": node}
    return running(cluster, spec, namespace=PLATFORM)


@contextmanager
def starved(plan):
    """Limit the CPU time of Pods. *plan* lists cluster, Pod and the orders for programs/starve.py."""
    with ExitStack() as stack:
        nodes = (_on_node(cluster, "starve", pod["spec"]["nodeName"]) for cluster, pod, _ in plan)
        programs = list(map(stack.enter_context, nodes))
        began = time.monotonic()
        for program, (_, pod, orders) in zip(programs, plan, strict=True):
            program.order(900, uid=pod["metadata"]["uid"], **orders)
        fault = Fault(began, max(each.our_time(each.first_line()["now"]) for each in programs))
        yield fault
        at_once(Program.end, programs)  # each would otherwise wait until the Pod before it has ended
        fault.repaired = time.monotonic()


def peerd_stopped(cluster, seconds=420):
    return stopped(cluster, cluster.peerd(), seconds)


@contextmanager
def stopped(cluster, workload, seconds=420):
    """Stop a Deployment or DaemonSet. Enter when its last Pod is gone, and leave when new Pods are ready."""
    name, namespace = workload["metadata"]["name"], workload["metadata"]["namespace"]
    if workload["kind"] == "Deployment":
        kind, part = "deployments", "/scale"
        change, repair = ({"replicas": count} for count in (0, workload["spec"]["replicas"]))
    else:
        kind, part = "daemonsets", ""
        change, repair = (
            {"template": {"spec": {"nodeSelector": {FOR_TESTS: value}}}} for value in ("no-node", None)
        )
    account, path = f"stop-{name}", f"/apis/apps/v1/namespaces/{namespace}/{kind}/{name}{part}"
    _let_patch(cluster, account, kind + part, namespace, name)
    with running(cluster, pod_spec("patch") | {"serviceAccountName": account}, OUTSIDE_MESH) as program:
        program.order(seconds, path=path, change={"spec": change}, repair={"spec": repair})
        program.first_line()
        until(lambda: not cluster.pods(workload), f"{name} in {cluster} has stopped")
        yield
    cluster.settle(workload)


def _let_patch(cluster, account, resource, namespace, name):
    """Let an account of the tests patch one object. The right is deleted with the tests' namespace."""
    role_name = f"{NAMESPACE}-{account}"
    uid = cluster.get("namespace", NAMESPACE)["metadata"]["uid"]
    role, binding = (
        named(f"{_RBAC}/v1", kind, role_name, None, namespace) for kind in ("Role", "RoleBinding")
    )
    for each in (role, binding):
        owner = {"apiVersion": "v1", "kind": "Namespace", "name": NAMESPACE, "uid": uid}
        each["metadata"]["ownerReferences"] = [owner]
    role["rules"] = [
        {"apiGroups": ["apps"], "resources": [resource], "resourceNames": [name], "verbs": ["patch"]}
    ]
    binding["roleRef"] = {"apiGroup": _RBAC, "kind": "Role", "name": role_name}
    binding["subjects"] = [{"kind": "ServiceAccount", "name": account, "namespace": NAMESPACE}]
    cluster.apply(named("v1", "ServiceAccount", account), role, binding)
