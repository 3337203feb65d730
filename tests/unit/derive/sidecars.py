"""A cluster whose gateway has a port for sidecars."""

from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.keys import BRIDGE
from peerd.model.mode import RunMode
from tests.support.oracles.through_istiod import manifests
from tests.support.rigs.addon import routed
from tests.support.rigs.clusters import Cluster, pod, remote_gateway, service, sidecar, system
from tests.unit.derive.builders import GLOBAL, HBONE, gateway

PASSTHROUGH = {"name": "tls-passthrough", "port": 15443, "protocol": "TLS"}
USES_WAYPOINT = {"istio.io/use-waypoint": "wp"}


def own_gateway(*listeners, **more):
    return gateway("istio-eastwest", "203.0.113.7", listeners=listeners, **more)


GATEWAY = own_gateway(HBONE, PASSTHROUGH)


def east(peer, *objects, mode=RunMode.ADDON):
    link = remote_gateway("peer-west", "west-net", "203.0.113.7")
    flags = IstiodChange(IstiodFlags(True))
    cluster = Cluster("east", [flags, system("east-net"), link, *objects], mode=mode)
    cluster.pull("peer-west", peer)
    return cluster


def endpoints(cluster):
    """Return the TLS mode and the spec of each WorkloadEntry that an ingress with a route gets."""
    cluster.apply([routed("old.shop.mesh.internal")])
    return [
        (tree["metadata"]["labels"]["security.istio.io/tlsMode"], tree["spec"])
        for key, tree in manifests(cluster.generated).items()
        if key.startswith("WorkloadEntry")
    ]


SIDECAR, AMBIENT = sidecar("old-1", "old", "10.9.0.1"), pod("old-2", "old", "10.9.0.2")


def west(*objects, callers="web/front", labels=GLOBAL, notes=(), network="west-net", **options):
    annotations = dict(notes) | ({} if callers is None else {BRIDGE.name: callers})
    own = (system(network), GATEWAY, service("old", labels, annotations=annotations))
    return Cluster("west", [*own, *objects], **{"mode": RunMode.ADDON, **options})
