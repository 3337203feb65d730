"""The mirror that shows istiod our own gateway like a peer's, so that synthetic waypoints lead to our Pods.

For ztunnels, all Pods of one mirror are in one network. So no other mirror can hold these endpoints.
"""

from peerd.addon.mirrors.identities import identity_objects
from peerd.addon.routing.assignment import LoadAssignment
from peerd.derive.incremental.engine import Context
from peerd.derive.local.waypoints import HBONE_PORT
from peerd.model.federation import NetworkGateway
from peerd.model.mirror import LOCAL, ZTUNNELS, Mirrored, MirrorGateway, MirrorKey, MirrorSlice
from peerd.model.private_networks import PrivateNetwork

LOCAL_NETWORK = f"{PrivateNetwork.LOCAL}gateway"


def local_gateway(_ctx: Context, _key: str, address: NetworkGateway) -> dict[MirrorKey, Mirrored]:
    """Return the Gateway that leads ztunnels to our own gateway's Service."""
    gateway = MirrorGateway(LOCAL_NETWORK, (address.value,), HBONE_PORT, address.service_account, ZTUNNELS)
    return {(LOCAL, "gateways", address.namespace, LOCAL_NETWORK): gateway}


def local_pods(_ctx: Context, _key: str, assignment: LoadAssignment) -> dict[MirrorKey, Mirrored]:
    """Return the synthetic waypoint of a mixed name, with the identities and the weight of the local Pods.

    They stay while no peer gets calls. So the synthetic waypoint still has an endpoint when its last peer
    fails.
    """
    name, target = assignment.name, assignment.name.target
    if target is None or not name.in_local_mirror:
        return {}
    objects = identity_objects(LOCAL, target, name.local_identities)
    if (rest := name.local_weight - len(name.local_identities)) > 0:
        key = LOCAL, "endpointslices", target.namespace, f"{target.name}.weight"
        objects[key] = MirrorSlice(target.name, (), (), bare=rest)
    return objects
