"""One more Service causes no work for the other Services that select the same Pods."""

import sys
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from peerd.model.changes import IstiodChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.mode import RunMode
from tests.support.oracles.through_istiod import SAFE
from tests.support.rigs.addon import BY_RULE, GUARDED, HTTP, IN_MESH
from tests.support.rigs.clusters import (
    Cluster,
    exports_to,
    imports,
    namespace,
    pod,
    remote_gateway,
    service,
    sidecar,
    system,
)
from tests.support.rigs.routing import notes
from tests.support.rigs.tenants import gateway_with_hop
from tests.support.rigs.worlds import finish
from tests.unit.derive.builders import waypoint

SHAPES = {
    "gateways": {},
    "no global names": {"global_names": False},
    "one network": {"flat": True},
    "sidecars": {"make_pod": sidecar},
    "waypoint": {"labels": GUARDED},
    "weights": {"annotations": notes(weights="east=1,west=3")},
    "export-to": {"annotations": notes(export_to="east")},
    "standalone": {"mode": RunMode.STANDALONE, "flat": True},
}


class Work(NamedTuple):
    transformations: int
    lines: int  # of Python; they also count the loops inside a transformation


def derive(cluster, changes):
    lines, before, tracer = 0, cluster.world.transformations, sys.gettrace()

    def count(_frame, event, _argument):
        nonlocal lines
        lines += event == "line"
        return count

    cluster.world.apply(changes)
    sys.settrace(count)
    try:
        commit = finish(cluster.world)
    finally:
        sys.settrace(tracer)
    cluster.take(commit)
    cluster.apply([])  # a global name may still need its address
    return Work(cluster.world.transformations - before, lines)


def selected_by(names, change):
    metadata = change.object.metadata
    metadata = replace(metadata, labels=metadata.labels | dict.fromkeys(names, "yes"))
    return replace(change, object=replace(change.object, metadata=metadata))


def add_service(others, *, flat=False, make_pod=pod, labels=BY_RULE, annotations=None, **settings):
    """Return the work of west, which exports one more Service, and that of east, which imports it."""
    names = [f"s{number:03}" for number in range(others + 1)]
    spec = {"annotations": annotations, "ports": (HTTP,)}
    *old, new = (
        service(name, labels, selector={name: "yes"}, clusterIP=f"10.97.0.{number}", **spec)
        for number, name in enumerate(names, 1)
    )

    def cluster(name, peer, prefix):
        objects = [
            system("flat" if flat else name),
            remote_gateway(peer, "flat" if flat else peer, "198.51.100.20"),
            *(namespace("shop", IN_MESH), IstiodChange(SAFE), *gateway_with_hop()),
            *(waypoint(), service("wp", ports=(15008,)), pod("wp", "wp", f"{prefix}.9")),
            *(selected_by(names, make_pod(f"p{n}", "all", f"{prefix}.{n}")) for n in (1, 2)),
        ]
        return Cluster(name, [*objects, *old], **{"mode": RunMode.ADDON, **settings})

    west, east = cluster("west", "east", "10.1.0"), cluster("east", "west", "10.2.0")
    west.pull("east", east)
    east.pull("west", west)
    east.apply([new])
    exporting = derive(west, [new])
    offer = {str(new.key): west.exports[str(new.key)]}
    _, pods = exports_to(east, west)
    return exporting, derive(east, imports(ObjectKey("istio-system", "west"), (offer, pods)))


@pytest.mark.parametrize("shape", SHAPES)
def test_one_more_service_derives_no_other_service_again(shape):
    """The Pods' own records list all their Services, so that work grows, but only in a straight line."""
    sides = zip(*(add_service(others, **SHAPES[shape]) for others in (3, 13, 23)), strict=True)
    for few, more, most in sides:
        assert few.transformations == more.transformations == most.transformations
        assert most.lines - more.lines <= abs(more.lines - few.lines) + 100
