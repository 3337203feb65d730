"""Cluster west, the peer in most tests of this folder. It is linked to our cluster, east."""

from peerd.model.federation import PeerInfo, RemotePeer
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.subscription import Put
from peerd.peering.core.validation import LocalCluster
from peerd.xds.core.protobuf import decode_frame

EAST = LocalCluster("east", "istio-system", "east-lineage")
KEY = ObjectKey("istio-system", "west")
REMOTE = RemotePeer(KEY, "west", "west-net", ("192.0.2.1",), 15012, "cluster.local", "istio-system", "peerd")
INFO = PeerInfo("west", "west-net", "cluster.local", "west-lineage")


def received(resource):
    return Put(resource.name, resource.version, decode_frame(resource.frame).payload)
