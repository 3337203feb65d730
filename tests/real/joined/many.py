"""500 global Services, with Pods in west and north. East calls them."""

import json
import re
import time
from collections import Counter
from contextlib import ExitStack, contextmanager

from prometheus_client.parser import text_string_to_metric_families

from tests.real.clusters import GATEWAYS, SYSTEM, at_once, until
from tests.real.joined.streams import NAMES
from tests.real.joined.team import generated, istiod
from tests.real.pods import named, pod_spec
from tests.real.with_istiod import shop

SERVICES = [f"s{number}" for number in range(500)]
AT_THE_DOOR = SERVICES[2::71]  # a route has at most 16 rules


def _limit_imports(team, change):
    """Only east imports the Services. The clusters may share one machine, and we measure east's work."""
    for cluster in (team.west, team.north):
        links = [
            cluster.link_to(other)["metadata"]["name"] for other in team.clusters if other is not cluster
        ]
        cluster.kubectl(
            "annotate", GATEWAYS, *links, f"peering.peerd.io/import-namespaces{change}", namespace=SYSTEM
        )


def prepare(team):
    team.configure("off", replicas=1)
    _limit_imports(team, "=default")
    add_pods_and_route(team)


def add_pods_and_route(team):
    for cluster in (team.west, team.north):
        cluster.kubectl("label", "pod", "one", "two", *(f"{name}=yes" for name in SERVICES))
    hosts = (name(service) for name in NAMES.values() for service in AT_THE_DOOR)
    team.east.apply(shop.ingress(*hosts, name="many"))


@contextmanager
def own_accounts(team):
    """Give the Services two Pods in each peer, with an account that no other cluster has."""
    names = "first", "second"
    with ExitStack() as stack:
        for cluster in (team.west, team.north):
            cluster.kubectl("label", "pod", "one", "two", *(f"{name}-" for name in SERVICES))
            spec = pod_spec("witness", cluster.context)
            spec |= {"serviceAccountName": cluster.id, "terminationGracePeriodSeconds": 0}
            pods = (
                named("v1", "Pod", name, dict.fromkeys(SERVICES, "yes")) | {"spec": spec} for name in names
            )
            stack.enter_context(cluster.applied(named("v1", "ServiceAccount", cluster.id), *pods))
            shop.ready(cluster, *names)
        yield


def create(team, labels=shop.EVERYWHERE, standbys=()):
    """Create the Services in all clusters. For those in *standbys*, north gets calls only if west fails."""
    trees = [shop.service(name, labels) for name in SERVICES]
    for metadata in (tree["metadata"] for tree in trees if tree["metadata"]["name"] in standbys):
        metadata["annotations"] = {"peering.peerd.io/failover": f"{team.west.id},{team.north.id}"}

    def send(cluster, part):
        cluster.kubectl("create", "--validate=false", "--filename=-", text="\n".join(map(json.dumps, part)))

    at_once(lambda cluster: _in_batches(send, cluster, trees), team.clusters)


def delete(team):
    def send(cluster, names):
        # One request for the whole collection can exceed the API server's limit of a minute.
        cluster.kubectl("delete", "services", *names, "--ignore-not-found", "--wait=false")

    at_once(lambda cluster: _in_batches(send, cluster, SERVICES), team.clusters)


def _in_batches(send, cluster, items):
    """Send five parts of 20 items at a time. With more items, kubectl can time out on a busy machine."""
    parts = [items[start : start + 20] for start in range(0, len(items), 20)]
    for start in range(0, len(parts), 5):
        at_once(lambda part: send(cluster, part), parts[start : start + 5])


def remove(team):
    delete(team)
    team.east.kubectl("delete", "httproute", "many")
    until(lambda: all(len(generated(one)) < 100 for one in team.clusters), "peerd has tidied up", 600, 10)
    _limit_imports(team, "-")
    team.configure()


def until_all_answer(cluster, hosts):
    """Ask for the oldest first. The Pod tries again by itself, so that waiting costs the clusters little."""
    program = "env", "PATIENCE=300", "python3", "/programs/once.py"
    answers = json.loads(cluster.kubectl("exec", "one", "--", *program, *(f"{host}." for host in hosts)))
    silent = [host for host, answer in answers.items() if not answer]
    assert not silent, f"{len(silent)} of {len(answers)} names do not answer, such as {silent[:10]}"


def until_at_rest(cluster):
    """Wait until neither peerd nor istiod has work left from the creation of the Services.

    Behind waypoints, istiod works for minutes after peerd's last write, and writes a status for each Service.
    """
    until_status_is_written(cluster)
    (pod,), used = cluster.pods(istiod(cluster)), []

    def is_idle():
        used.append(cluster.metric(pod, "process_cpu_seconds_total"))
        return len(used) > 1 and used[-1] - used[-2] < 0.5

    until(is_idle, "istiod uses less than 5 % of a core", 600, pause=10)


def until_status_is_written(cluster):
    (writer,) = (pod for pod in cluster.pods(cluster.peerd()) if cluster.metric(pod, "peerd_writes"))
    until(lambda: not cluster.metric(writer, "peerd_writes_pending"), "no write waits", 600, pause=3)


def writes(cluster):
    """Return how often peerd has written each kind of object. Its Lease and its snapshot are not counted."""
    counts = Counter()
    for pod in cluster.pods(cluster.peerd()):
        path = f"--raw=/api/v1/namespaces/{SYSTEM}/pods/{pod['metadata']['name']}:15014/proxy/metrics"
        for family in text_string_to_metric_families(cluster.kubectl("get", path)):
            for name, labels, value, *_ in family.samples:
                if name == "peerd_api_requests_total" and labels["verb"] not in {"get", "list"}:
                    counts[labels["kind"]] += int(value)
                elif name == "peerd_events_total" and labels["outcome"] == "written":
                    counts["Event"] += int(value)
    return counts


def requests_to_write(cluster):
    """Return the API server's own count of writes, by anybody, to each kind that a fault makes peerd write.

    Leases are left out, and so are the ConfigMaps that istiod replaces as its leases.
    """
    kinds = "services|gateways|secrets|configmaps|events|serviceentries|workloadentries"
    line = rf'^apiserver_request_total.*\bresource="({kinds})".*verb="(POST|PUT|PATCH|APPLY|DELETE)".* (\d+)$'
    counts = Counter()
    for kind, verb, count in re.findall(line, cluster.kubectl("get", "--raw=/metrics"), re.MULTILINE):
        if (kind, verb) != ("configmaps", "PUT"):
            counts[kind] += int(count)
    return counts


def unexpected_sans(cluster, since):
    """Return the lines in which a ztunnel refuses the identity of the Pod that it has called."""
    options = "--selector=app=ztunnel", "--tail=-1", f"--since={time.monotonic() - since + 1:.0f}s"
    log = cluster.kubectl("logs", *options, namespace=cluster.ztunnel()["metadata"]["namespace"])
    assert log, "ztunnel has logged nothing, not even the calls"
    return [line for line in log.splitlines() if "expected SAN" in line]


def failed_probes(cluster, since):
    """Return the lines in which a replica says that a path does not work."""
    options = "--selector=app.kubernetes.io/name=peerd", f"--since={time.monotonic() - since:.0f}s"
    lines = cluster.kubectl("logs", *options, "--tail=-1", namespace=SYSTEM).splitlines()
    return [line for line in lines if "_probed" in line and "failing" in line]
