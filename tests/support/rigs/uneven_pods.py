"""Meshes whose Pods differ in their ports, and where ztunnels send the calls of each port."""

from collections import Counter

from tests.support.builders import kube_objects
from tests.support.oracles.ztunnel_choice import Client, RefusedError, Ztunnel
from tests.support.rigs.addon import BY_RULE, Addon, for_ztunnels
from tests.support.rigs.clusters import put, service
from tests.support.rigs.routing import GLOBAL, Mesh, notes

WEB = {"name": "http", "port": 80, "targetPort": "http"}
METRICS = {"name": "http-metrics", "port": 9090, "targetPort": "metrics"}
NEW = {"name": "grpc", "port": 9000}
SHARED = GLOBAL | BY_RULE
ENTRY = "ServiceEntry/shop/autogen.shop.reviews"


def members(cluster, role, count, ports, *, ready=True, labels=None, owner=None):
    """*owner* is the kind and name of their controller. Each *role* is a revision of its template."""
    for number in range(count):
        address = f"10.{ord(cluster[0])}.{len(role)}.{number + 1}"
        tree = kube_objects.pod(f"{role}-{number}", "reviews", address, node="", ready=ready, ports=ports)
        tree["metadata"]["labels"] |= {"component": role} if labels is None else labels
        if owner:
            _own(tree["metadata"], *owner, revision=role)
        yield put("Pod", tree)


def _own(metadata, kind, name, revision):
    if label := {"ReplicaSet": "pod-template-hash", "StatefulSet": "controller-revision-hash"}.get(kind):
        metadata["labels"][label] = revision
    name = f"{name}-{revision}" if kind == "ReplicaSet" else name
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
    metadata |= {"generateName": f"{name}-", "ownerReferences": [reference]}


def web(cluster, count=1, **options):
    return [*members(cluster, "web", count, {"http": 8080, "metrics": 9090}, **options)]


def workers(cluster, count=2, **options):
    return [*members(cluster, "worker", count, {"metrics": 9090}, **options)]


def chart(cluster, webs=1, others=2, *, ports=(WEB, METRICS), **steering):
    own = service("reviews", SHARED, ports=ports, annotations=notes(**steering))
    return [own, *web(cluster, webs), *workers(cluster, others)]


def mesh_in(mode, east, objects=chart, **options):
    return (
        Addon(*east, objects=objects, **options) if mode is Addon else Mesh(east, objects=objects, **options)
    )


def targets(mesh, host, port):
    records = for_ztunnels(mesh.east) if isinstance(mesh, Addon) else mesh.east.addresses
    try:
        return Ztunnel(records.values()).request(Client(mesh.network("east"), cluster="east"), host, port)
    except RefusedError:
        return []


def percent(mesh, host, port=80):
    """Return each cluster's share. The calls that a ztunnel itself leads to a worker are counted apart."""
    shares = Counter()
    for to in targets(mesh, host, port):
        workload = to.workload
        if workload.addresses:
            cluster = {ord(name[0]): name for name in ("east", "west", "north")}[workload.addresses[0][1]]
            shares["a worker" if port == 80 and workload.addresses[0][2] == len("worker") else cluster] += (
                to.share
            )
        else:
            shares[workload.network.removeprefix("peerd.")] += to.share
    return {name: round(100 * share) for name, share in shares.items() if share > 0.002}
