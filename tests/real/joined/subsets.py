"""DestinationRules with subsets, and a small application with two versions."""

from contextlib import contextmanager

from tests.real.joined.waypoints import applied_in
from tests.real.pods import named
from tests.real.with_istiod import shop

VERSIONED = "versioned"


def istio(kind, name, **spec):
    return named("networking.istio.io/v1", kind, name) | {"spec": spec}


def rule(host, **subsets):
    listed = [{"name": name, "labels": labels} for name, labels in subsets.items()]
    return istio("DestinationRule", host, host=host, subsets=listed)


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
