"""Objects and clusters for tests of derivation. West exports Service `reviews`, and east imports it."""

from peerd.model.federation import Freshness
from tests.support.rigs.clusters import Cluster, pod, put, remote_gateway, service, system

GLOBAL = {"solo.io/service-scope": "global"}
GLOBAL_ONLY = {"solo.io/service-scope": "global-only"}
TAKEOVER = {"solo.io/service-takeover": "true"}
MEMBER = {"admin.solo.io/segment": "acme"}
NAME = "shop/reviews.shop.mesh.internal"
LOCAL = "shop/reviews.shop.svc.cluster.local"
HBONE = {"name": "mesh", "port": 15008, "protocol": "HBONE"}


def manifest(kind, name, spec=None, *, namespace="shop", status=None, created="", **metadata):
    """Return an object of any kind; *metadata* are `labels` and `annotations`."""
    metadata |= {"name": name, "namespace": namespace, "creationTimestamp": created}
    return put(kind, {"metadata": metadata, "spec": spec or {}, "status": status or {}})


def gateway(
    class_name, *addresses, name="eastwest", listeners=(HBONE,), namespace="istio-system", **metadata
):
    """Return a Gateway with these addresses, in spec and status."""
    typed = [{"type": "Hostname" if each[-1].isalpha() else "IPAddress", "value": each} for each in addresses]
    spec = {"gatewayClassName": class_name, "listeners": list(listeners), "addresses": typed}
    return manifest("Gateway", name, spec, namespace=namespace, status={"addresses": typed}, **metadata)


def waypoint(address="wp.shop.svc.cluster.local", name="wp"):
    """Return the Gateway of a waypoint, without its Service and Pods."""
    return gateway("istio-waypoint", address, name=name, namespace="shop")


def segment(*aliases, domain="mesh.acme"):
    spec = {"domain": domain, "aliases": [{"pattern": pattern} for pattern in aliases]}
    return manifest("Segment", "acme", spec, namespace="istio-system")


def west(*objects, labels=GLOBAL, pods=2, **fields):
    """Return west, whose Service reviews has the given number of ready Pods."""
    endpoints = [pod(f"reviews-{i}", "reviews", f"10.5.0.{i + 1}") for i in range(pods)]
    return Cluster("west", [system("west"), service("reviews", labels, **fields), *endpoints, *objects])


def east(*objects, addresses=("198.51.100.20",), **metadata):
    """Return east, whose istio-remote Gateway leads to west."""
    return Cluster("east", [system("east"), remote_gateway("west", "west", *addresses, **metadata), *objects])


def linked(importer, exporter, freshness=Freshness.FRESH):
    importer.pull("west", exporter, freshness)
    return importer
