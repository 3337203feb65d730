"""DestinationRules with subsets, and a small application with two versions."""

from contextlib import contextmanager

from tests.real import load
from tests.real.clusters import at_once
from tests.real.joined.waypoints import applied_in
from tests.real.pods import named
from tests.real.with_istiod import shop

VERSIONED, APP = "versioned", {"app": "reviews"}


def istio(kind, name, **spec):
    return named("networking.istio.io/v1", kind, name) | {"spec": spec}


def rule(host, **subsets):
    listed = [{"name": name, "labels": labels} for name, labels in subsets.items()]
    return istio("DestinationRule", host, host=host, subsets=listed)


def servers(cluster, name, labels, replicas, answer):
    tree = load.deployment(cluster, replicas, pod_rate=100)
    tree["metadata"]["name"], template = name, tree["spec"]["template"]
    template["metadata"], tree["spec"]["selector"] = {"labels": APP | labels}, {"matchLabels": APP | labels}
    template["spec"]["containers"][0]["command"][2] = answer
    return tree


def versions(cluster, **replicas):
    return [
        servers(cluster, f"reviews-{to}", {"version": to}, n, cluster.context) for to, n in replicas.items()
    ]


def run(cluster, **replicas):
    cluster.apply(*(trees := versions(cluster, **replicas)))
    at_once(cluster.settle, trees)


def version_of(call):
    """A Pod's name is `reviews-<version or hash>-…`."""
    return call.answer.split()[1].split("-")[1]


def version_pod(cluster, version):
    return shop.pod(version, f"{cluster} {version}", {VERSIONED: "yes", "version": version})


@contextmanager
def routed_to_v1(east, west):
    """Both clusters run v1, to which their waypoints route all requests. West also runs v2."""
    route = [{"destination": {"host": VERSIONED, "subset": "v1"}}]
    objects = (
        shop.service(VERSIONED, shop.EVERYWHERE | shop.BEHIND_WAYPOINT),
        rule(VERSIONED, v1={"version": "v1"}, v2={"version": "v2"}),
        istio("VirtualService", VERSIONED, hosts=[VERSIONED], http=[{"route": route}]),
    )
    with (
        applied_in((east, west), *objects),
        east.applied(version_pod(east, "v1")),
        west.applied(version_pod(west, "v1"), version_pod(west, "v2")),
    ):
        yield


def expect_v1_of(caller, *clusters):
    shop.answered_by(caller, shop.ordinary(VERSIONED), {f"{cluster} v1" for cluster in clusters}, count=20)
