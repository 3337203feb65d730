"""Meshes that test what mirrors assume of istiod (docs/internals/mirrors.md), and what happens to them."""

import yaml

from peerd.model.changes import ProbeChange
from peerd.model.kube.meta import ObjectKey
from peerd.model.routing import Health, Probed, ProbedAddress
from tests.support.builders.drafts import BY_RULE, DISCOVERED, EAST, NEAR, NORTH, SIDECAR, WEST, Draft, Site
from tests.support.builders.kube_objects import GLOBAL, HTTP, SYSTEM, kube_object, namespace
from tests.support.rigs.clusters import AMBIENT_PROFILE
from tests.support.rigs.drafted import Drafted
from tests.support.rigs.routing import notes

NEXT = Site("next", 5, EAST.network, "eu")
NODE_PORT = Site("nodeport", 6, "nodeport-net", "eu", port=30008)
NEIGHBOUR = Site("neighbour", 7, WEST.network, "us")
PEERS = WEST, NORTH, NEAR, NEXT, NODE_PORT, NEIGHBOUR
MESH = {
    "trustDomain": "corp.example",
    "discoverySelectors": [{"matchLabels": DISCOVERED}],
    "serviceSettings": [
        {"settings": {"clusterLocal": True}, "hosts": ["*.cluster-local.svc.cluster.local"]},
        {"settings": {"clusterLocal": False}, "hosts": ["excepted.cluster-local.svc.cluster.local"]},
    ],
}
_DEAD = "198.51.100.103"  # the first address of north's link
_GUARDED = BY_RULE | {"istio.io/use-waypoint": "waypoint"}
_BY_COMMON = _GUARDED | {"istio.io/use-waypoint-namespace": "common"}


class _Shapes(list):
    def new(self, name, pods, labels=BY_RULE, **ours):
        """Add a namespace with the Service `app` in the clusters of *pods*. Each has its own account."""
        draft = Draft(name, len(self))
        for site, count in pods.items():
            draft.service(site, labels=labels, **(ours if site == EAST else {}))
            draft.pods(site, count, account=site.name)
        self.append(draft)
        return draft


def _networks(new):
    new("gateways", {EAST: 1, WEST: 2, NORTH: 3})
    new("flat", {EAST: 0, NEAR: 2, NEXT: 1})
    new("switched", {EAST: 0, WEST: 2, NORTH: 3})
    new("last-path", {EAST: 0, WEST: 2})
    new("node-port", {EAST: 0, NODE_PORT: 2, NORTH: 1})
    new("one-network", {EAST: 0, WEST: 2, NEIGHBOUR: 1})
    new("no-service", {WEST: 2, NORTH: 1}).labels[EAST] |= {"solo.io/service-takeover": "true"}
    new("no-namespace", {WEST: 2, NORTH: 1})
    new("no-namespace-flat", {NEXT: 1})
    new("only-global-name", {EAST: 0, NORTH: 1}, GLOBAL).has_routes = False
    new("zones", {EAST: 1, NORTH: 1}).pods(NORTH, 2, account="north", zone="b")


def _services(new):
    new("no-selector", {EAST: 0, NORTH: 2, NEXT: 1}, selector={})
    new("headless", {EAST: 1, NORTH: 2, NEXT: 1}, clusterIP="None")
    draft = new("ports", {EAST: 1, NORTH: 2, NEXT: 1}, ports=[80])
    for site in (NORTH, NEXT):
        draft.service(site, ports=[{"name": "web", "port": 80, "targetPort": 3000}])
    draft = new("accounts", {EAST: 1, NORTH: 1})
    draft.pods(NORTH, account="second")
    draft.pods(NORTH, account="unready", ready=False)
    draft = new("twins", {EAST: 1, NORTH: 1, NEXT: 1})
    draft.service(EAST, "local", None)
    for site in (EAST, NORTH, NEXT):
        draft.service(site, "unready", ports=[HTTP | {"targetPort": 4444}], publishNotReadyAddresses=True)
        draft.pods(site, account=site.name, ready=False)
    new("metrics", {EAST: 0, NEXT: 0}).pods(
        NEXT, labels={"version": "v2", "service.istio.io/workload-name": "app-v2"}, zone="c"
    )


def _steering(new):
    new("weights", {EAST: 1, WEST: 1, NORTH: 1}, annotations=notes(weights="east=10,west=60,north=30"))
    new("heavy", {EAST: 1, NEXT: 1, NORTH: 1}, annotations=notes(weights="east=10,next=60,north=30"))
    new("heavy-alone", {EAST: 0, NEAR: 1, NEXT: 1}, annotations=notes(weights="near=25,next=75"))
    draft = new("reserve", {EAST: 0, WEST: 2, NORTH: 2}, annotations=notes(failover="west,north"))
    ejecting = {"host": "app", "trafficPolicy": {"outlierDetection": {"consecutive5xxErrors": 1}}}
    draft.add(EAST, "DestinationRule", "eject", ejecting)
    weights = notes(weights="east=10,next=60,north=30")
    draft = new("cluster-local", {EAST: 1, NEXT: 1, NORTH: 1}, annotations=weights)
    for site in (EAST, NORTH):
        draft.service(site, "excepted")


def _sidecars(new):
    new("sidecars", {EAST: 1, WEST: 0, NORTH: 2}).pods(WEST, 3, kind=SIDECAR)
    new("sidecars-alone", {EAST: 0, NORTH: 0}).pods(NORTH, 3, kind=SIDECAR)
    new("sidecars-flat", {EAST: 1, NEXT: 0}).pods(NEXT, 2, kind=SIDECAR)
    draft = new("bridge-to-sidecars", {EAST: 1, NORTH: 0})
    draft.service(NORTH, annotations=notes(bridge="*"))
    draft.pods(NORTH, 3, kind=SIDECAR)
    new("bridge-from-sidecars", {EAST: 1, NORTH: 3}).service(NORTH, annotations=notes(bridge="*"))


def _waypoints(new):
    common = new("common", {})
    for site in (EAST, WEST, NORTH):
        common.waypoint(site)
    new("equal-waypoints", {EAST: 1, WEST: 2, NORTH: 2}, _BY_COMMON)
    new("our-waypoint", {EAST: 0, NORTH: 2, NEXT: 1}).service(EAST, labels=_BY_COMMON)
    new("their-waypoint", {EAST: 0, NORTH: 3}).service(NORTH, labels=_BY_COMMON)
    weights = notes(weights="east=25,next=75")
    new("heavy-waypoint", {EAST: 1, NEXT: 1}).service(EAST, labels=_BY_COMMON, annotations=weights)
    draft = new("ingress-use-waypoint", {EAST: 1, NORTH: 2, NEXT: 1})
    draft.waypoint(EAST)
    draft.service(EAST, labels=_GUARDED | {"istio.io/ingress-use-waypoint": "true"})


def _near_waypoints(new, *, later):
    """A waypoint on our network is called through its gateway. West's route comes later."""
    for name, pods, guarded in (
        ("flat-waypoints", {EAST: 1, NEXT: 2}, (EAST, NEXT)),
        ("flat-waypoints-alone", {EAST: 0, NEXT: 2}, (EAST, NEXT)),
        ("flat-their-waypoint", {EAST: 1, NEAR: 2, NEXT: 3, NORTH: 1}, (NEAR, NEXT)),
        ("flat-their-waypoint-alone", {EAST: 0, NEXT: 1}, (NEXT,)),
        ("flat-waypoint-comes", {EAST: 0, NEXT: 1}, (NEXT,) * later),
        ("route-comes", {EAST: 0, WEST: 2, NEXT: 1}, (EAST, WEST, NEXT)),
    ):
        draft = new(name, pods)
        for site in guarded:
            draft.waypoint(site)
            draft.service(site, labels=_GUARDED)
    if later:
        draft.add(WEST, "VirtualService", "app", {"hosts": ["app"], "http": [{"timeout": "1s"}]})
    draft = new("flat-stand-in", {EAST: 1, NEXT: 1}, _GUARDED)
    for site in (EAST, NEXT):
        draft.waypoint(site, BY_RULE)
    draft.members[EAST].pop()


def _changing(new, *, later):
    """Istiod must follow each change of a mirror that it has already read."""
    draft = new("rollout", {EAST: 1, NORTH: 0, NEXT: 0})
    for site in (NORTH, NEXT):
        draft.pods(site, 1 + later, account="new" if later else "old", zone="ab"[later])
    new("new-version", {EAST: 1, NEXT: 0}).pods(NEXT, labels={"version": f"v{1 + later}"})
    new("new-port", {EAST: 1, NEXT: 1}).service(NEXT, ports=[HTTP | {"targetPort": 8080 + later}])
    new("new-port-name", {EAST: 1, NORTH: 2}, ports=[HTTP | {"name": "http-web" if later else "http"}])
    new("our-pods-go", {EAST: int(not later), NORTH: 2})
    guarded = _BY_COMMON | {"istio.io/ingress-use-waypoint": "true"}
    for name, labels in {
        "waypoint-comes": (BY_RULE, guarded),
        "waypoint-goes": (guarded, BY_RULE),
        "label-comes": (None, BY_RULE),
        "label-goes": (BY_RULE, None),
    }.items():
        new(name, {EAST: 1, NORTH: 2, NEXT: 1}).service(EAST, labels=labels[later])


def drafts(*, later=False):
    shapes = _Shapes()
    for add in (_networks, _services, _steering, _sidecars, _waypoints):
        add(shapes.new)
    _changing(shapes.new, later=later)
    _near_waypoints(shapes.new, later=later)
    return shapes


def steps(*, has_network_label=True):
    """Yield the name of each step, its drafts, the objects in east's API server, and east's mirrors."""
    clusters = Drafted(PEERS)
    east, config = (
        clusters.east,
        kube_object("ConfigMap", "istio", SYSTEM, data={"mesh": yaml.dump(AMBIENT_PROFILE | MESH)}),
    )

    def show(shapes):
        shapes[0].others[EAST].append(NORTH.link(_DEAD))
        if not has_network_label:  # as `join` leaves a mesh that had no network name
            shapes[0].others[EAST].append(namespace(SYSTEM, DISCOVERED))
        clusters.show(shapes, config)
        east.apply([_probed(site, Health.GOOD) for site in PEERS])
        return shapes, clusters.of_east()

    first = show(drafts())
    yield "at first", *first, east.mirrored
    east.apply([_probed(site, Health.FAILING) for site in (WEST, NEAR)])
    yield "west and near fail, and nothing is written", *first, east.mirrored
    yield "they return, and objects change", *show(drafts(later=True)), east.mirrored


def _probed(site, health):
    addresses = [ProbedAddress(f"{site.gateway}:{site.port}", health)]
    if site == NORTH:
        addresses.append(ProbedAddress(f"{_DEAD}:15008", Health.FAILING))
    return ProbeChange(
        ObjectKey(SYSTEM, site.name), Probed(tuple(addresses), None if site.is_far else health)
    )
