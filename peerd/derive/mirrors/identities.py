"""The mirror that gives proxies the identities of all peers behind gateways, whichever of them get calls.

istiod sends a Service's identities apart from its endpoints, in any order. If both came with a peer's return,
callers could dial it while they still refuse its certificate. This mirror's network has no gateway, and its
slices have no port of the Service. So istiod takes the accounts of its Pods, but makes no endpoint of them.
"""

from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.names.generated_names import mirrored_name
from peerd.derive.routing.assignment import LoadAssignment, MirrorTarget, PeerAssignment
from peerd.derive.routing.traffic_distribution import fits_mirror
from peerd.model import keys
from peerd.model.address import Locality
from peerd.model.identity import parse_spiffe_id
from peerd.model.mirror import (
    IDENTITIES,
    NO_PORT,
    Mirror,
    Mirrored,
    MirrorEndpoint,
    MirrorKey,
    MirrorPod,
    MirrorSlice,
    unused_address_for,
)
from peerd.model.private_networks import PrivateNetwork
from peerd.model.record import shared
from peerd.model.routing import REFUSALS, Reason

_NETWORK = f"{PrivateNetwork.IDENTITIES}all"
_LABELS = ((keys.TUNNEL, "http"),)  # as in far_pods.py
_FORBIDDEN = REFUSALS | {Reason.OTHER_POLICIES, Reason.WHOLE_PRINCIPAL}

_Accepted = tuple[MirrorTarget, tuple[str, ...]]


def may_get_calls(key: str, peer: PeerAssignment) -> bool:
    """Return whether only health, a drain or steering can keep the calls of the name *key* from a peer."""
    imported = peer.facts.imported  # while it has no ready Pod, its route names no other reason
    is_forbidden = peer.route.reason in _FORBIDDEN or imported.refusal or imported.is_closed(key)
    return peer.is_mirrored and peer.has_room and fits_mirror(imported) and not is_forbidden


class IdentityMirror:
    """`objects` has its Services, Pods and slices. `network` has its network, while there are *links*.

    The network comes before the first Pod and outlasts the last. Without it, istiod could take them for ours.
    """

    def __init__(
        self, engine: Engine, assignments: Collection[str, LoadAssignment], links: Collection[str, Mirror]
    ) -> None:
        accepted = engine.derive("identities of peers", assignments, _accepted)
        self.objects = engine.derive_many("objects for identities", accepted, _objects)
        in_use = engine.distinct("any link with a mirror", (links,), lambda _: [IDENTITIES])
        self.network = engine.derive("network of identities", in_use, lambda _ctx, _key, _any: _NETWORK)


def _accepted(_ctx: Context, key: str, assignment: LoadAssignment) -> _Accepted | None:
    """Return a name's Service, and the identities that may answer for it behind gateways."""
    peers = (peer for peer in assignment.peers if not peer.is_direct and may_get_calls(key, peer))
    identities = tuple(sorted({identity for peer in peers for identity in peer.identities}))
    return (assignment.name.target, identities) if assignment.name.target and identities else None


def _objects(_ctx: Context, _key: str, accepted: _Accepted) -> dict[MirrorKey, Mirrored]:
    """Return the Service, a Pod for each identity, and the slice through which Envoys learn of them."""
    target, identities = accepted
    for_ztunnels = not target.has_waypoint  # far_pods.py says why they must get no Pod behind a waypoint
    objects: dict[MirrorKey, Mirrored] = {
        (IDENTITIES, "services", target.namespace, target.name): target.service
    }
    endpoints = []
    for identity in identities:
        who, name = parse_spiffe_id(identity), mirrored_name(target.name, f"{target.namespace} {identity}")
        address = unused_address_for(name)
        service = target.name if for_ztunnels and who.namespace == target.namespace else ""
        objects[IDENTITIES, "pods", who.namespace, name] = MirrorPod(
            (address,), shared(who.service_account), shared(Locality()), _LABELS, service=service
        )
        endpoints.append(MirrorEndpoint(address, who.namespace, name))
    objects[IDENTITIES, "endpointslices", target.namespace, f"{target.name}.accounts"] = MirrorSlice(
        target.name, NO_PORT, tuple(endpoints), for_ztunnels
    )
    return objects
