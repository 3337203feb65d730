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
_LABELS = ((keys.TUNNEL, "http"),)  # as in placeholder_pods.py
_FORBIDDEN = REFUSALS | {Reason.OTHER_POLICIES, Reason.WHOLE_PRINCIPAL}

_Accepted = tuple[MirrorTarget, tuple[str, ...]]


def may_get_calls(key: str, peer: PeerAssignment) -> bool:
    """Return whether a peer is allowed and able to serve the hostname *key*, even if it gets no calls now.

    Only its health, a drain or steering can then keep calls from it.
    """
    imported = peer.facts.imported  # while it has no ready Pod, its route names no other reason
    is_forbidden = peer.route.reason in _FORBIDDEN or imported.refusal or imported.is_closed(key)
    return peer.is_mirrored and peer.has_room and fits_mirror(imported) and not is_forbidden


class IdentityMirror:
    """Derives the extra mirror that lists the service accounts of all peers behind gateways.

    `objects` has its Services, Pods and EndpointSlices. `network` has its Istio network, while there are
    *links*. The network comes before the first Pod and outlasts the last. Without it, istiod could take the
    Pods for local ones.
    """

    def __init__(
        self, engine: Engine, assignments: Collection[str, LoadAssignment], links: Collection[str, Mirror]
    ) -> None:
        accepted = engine.derive("identities of peers", assignments, _accepted)
        self.objects = engine.derive_many("objects for identities", accepted, _objects)
        in_use = engine.distinct("any link with a mirror", (links,), lambda _: [IDENTITIES])
        self.network = engine.derive("network of identities", in_use, lambda _ctx, _key, _any: _NETWORK)


def _accepted(_ctx: Context, key: str, assignment: LoadAssignment) -> _Accepted | None:
    """Return a hostname's Service and the identities that may serve it behind peers' gateways, or None."""
    peers = (peer for peer in assignment.peers if not peer.is_direct and may_get_calls(key, peer))
    identities = tuple(sorted({identity for peer in peers for identity in peer.identities}))
    return (assignment.name.target, identities) if assignment.name.target and identities else None


def _objects(_ctx: Context, _key: str, accepted: _Accepted) -> dict[MirrorKey, Mirrored]:
    """Return one Service of the identity mirror, with a Pod for each identity and their EndpointSlice.

    The slice has no port of the Service, so Envoys accept these identities but get no endpoint.
    """
    target, identities = accepted
    for_ztunnels = (
        not target.has_waypoint
    )  # placeholder_pods.py says why they must get no Pod behind a waypoint
    objects: dict[MirrorKey, Mirrored] = {
        (IDENTITIES, "services", target.namespace, target.name): target.service
    }
    endpoints = []
    for identity in identities:
        spiffe_id, name = (
            parse_spiffe_id(identity),
            mirrored_name(target.name, f"{target.namespace} {identity}"),
        )
        address = unused_address_for(name)
        service = target.name if for_ztunnels and spiffe_id.namespace == target.namespace else ""
        objects[IDENTITIES, "pods", spiffe_id.namespace, name] = MirrorPod(
            (address,), shared(spiffe_id.service_account), shared(Locality()), _LABELS, service=service
        )
        endpoints.append(MirrorEndpoint(address, spiffe_id.namespace, name))
    objects[IDENTITIES, "endpointslices", target.namespace, f"{target.name}.accounts"] = MirrorSlice(
        target.name, NO_PORT, tuple(endpoints), for_ztunnels
    )
    return objects
