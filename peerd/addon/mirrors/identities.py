"""The mirror that gives proxies the identities of all peers behind gateways, whichever of them get calls.

istiod sends a Service's identities apart from its endpoints, in any order. If both came with a peer's return,
callers could dial it while they still refuse its certificate. This mirror's network has no gateway, and its
slices have no port of the Service. So istiod takes the accounts of its Pods, but makes no endpoint of them.
"""

from collections.abc import Sequence

from peerd.addon.mirrors.sizes import cap_for_identities, identity_bytes
from peerd.addon.routing.assignment import LoadAssignment, MirrorTarget, PeerAssignment
from peerd.derive.incremental.engine import Collection, Context, Engine
from peerd.derive.local.mesh import ONLY
from peerd.derive.names.generated_names import mirrored_name
from peerd.derive.problems import keyed
from peerd.model import keys
from peerd.model.address import Locality
from peerd.model.diagnostic import Diagnostic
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
from peerd.model.problems.addon import AddonProblem
from peerd.model.record import Record, shared
from peerd.model.routing import REFUSALS, Reason
from peerd.routing.traffic_distribution import fits_mirror

_NETWORK = f"{PrivateNetwork.IDENTITIES}all"
_LABELS = ((keys.TUNNEL, "http"),)  # as in synthetic_pods.py
_FORBIDDEN = REFUSALS | {Reason.OTHER_POLICIES, Reason.WHOLE_PRINCIPAL}


class _WantedIdentities(Record, frozen=True):
    """A Service, and the identities with which the peer behind each link may serve it."""

    target: MirrorTarget
    by_link: dict[str, tuple[str, ...]]  # the empty link is this cluster
    omitted_links: tuple[str, ...] = ()  # their identities do not fit into the mirror

    @property
    def identities(self) -> list[str]:
        """The identities of all these peers, sorted, and each once."""
        return sorted({identity for identities in self.by_link.values() for identity in identities})


def may_get_calls(key: str, peer: PeerAssignment) -> bool:
    """Return whether a peer is allowed and able to serve the hostname *key*, even if it gets no calls now.

    Only its health, a drain or steering can then keep calls from it.
    """
    imported = peer.facts.imported  # while it has no ready Pod, its route names no other reason
    is_forbidden = peer.call_share.reason in _FORBIDDEN or imported.refusal or imported.is_closed(key)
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
        wanted = engine.derive("identities of peers", assignments, _wanted)
        sums = engine.aggregate("sizes of identities", (wanted,), _size)
        totals = engine.index("all sizes of identities", sums, lambda _size_class, _total: (ONLY,))
        self._cap = engine.derive("cap on identities", totals, cap_for_identities)
        accepted = engine.derive("identities that fit", wanted, self._within_limit)
        omitted = engine.distinct("links without identities", (accepted,), lambda each: each.omitted_links)
        self.diagnostics = engine.derive_many("identities that do not fit", omitted, _report)
        self.objects = engine.derive_many(
            "objects for identities",
            accepted,
            lambda _c, _k, to: identity_objects(IDENTITIES, to.target, to.identities),
        )
        in_use = engine.distinct("any link with a mirror", (links,), lambda _: [IDENTITIES])
        self.network = engine.derive("network of identities", in_use, lambda _ctx, _key, _any: _NETWORK)

    def _within_limit(self, ctx: Context, _key: str, wanted: _WantedIdentities) -> _WantedIdentities:
        """Return a hostname's identities without the peers that have most, until they fit its byte limit.

        Proxies still get the identities of such a peer from its own mirror, while it gets calls.
        """
        cap = ctx.get(self._cap, ONLY)
        if cap is None or identity_bytes(wanted.target, wanted.identities) <= cap:
            return wanted
        kept, omitted, listed = {}, [], set[str]()
        for link, identities in sorted(wanted.by_link.items(), key=lambda item: (len(item[1]), item[0])):
            if (size := identity_bytes(wanted.target, set(identities) - listed)) <= cap:
                kept[link], cap = identities, cap - size
                listed.update(identities)
            elif link:
                omitted.append(link)
        return _WantedIdentities(wanted.target, kept, tuple(omitted))


def _wanted(_ctx: Context, key: str, assignment: LoadAssignment) -> _WantedIdentities | None:
    """Return a hostname's Service and the identities that may serve it behind peers' gateways, or None."""
    peers = (peer for peer in assignment.peers if not peer.is_direct and may_get_calls(key, peer))
    by_link = {peer.link: peer.identities for peer in peers if peer.identities}
    if assignment.name.local_identities:
        by_link[""] = assignment.name.local_identities
    return _WantedIdentities(assignment.name.target, by_link) if assignment.name.target and by_link else None


def _size(_key: str, wanted: _WantedIdentities) -> list[tuple[int, int]]:
    """Return the size class and the bytes that a hostname needs in the identity mirror, to be summed."""
    size = identity_bytes(wanted.target, wanted.identities)
    return [(size.bit_length(), size)]


def _report(_ctx: Context, link: str, _record: object) -> dict[str, Diagnostic]:
    """Return the warning that the identity mirror lacks some identities of a link's peer."""
    return keyed([AddonProblem.IdentityMirrorIsFull(f"Gateway/{link}", "(imports)")])


def identity_objects(
    mirror: str, target: MirrorTarget, identities: Sequence[str]
) -> dict[MirrorKey, Mirrored]:
    """Return one Service of a *mirror*, with a Pod for each identity and their EndpointSlice.

    The slice has no port of the Service, so Envoys accept these identities but get no endpoint.
    """
    if not identities:
        return {}
    # synthetic_pods.py says why ztunnels must get no Pod behind a waypoint.
    for_ztunnels = not target.has_waypoint
    objects: dict[MirrorKey, Mirrored] = {(mirror, "services", target.namespace, target.name): target.service}
    endpoints = []
    for identity in identities:
        spiffe_id = parse_spiffe_id(identity)
        name = mirrored_name(target.name, f"{target.namespace} {identity}")
        address = unused_address_for(name)
        service = target.name if for_ztunnels and spiffe_id.namespace == target.namespace else ""
        objects[mirror, "pods", spiffe_id.namespace, name] = MirrorPod(
            (address,), shared(spiffe_id.service_account), shared(Locality()), _LABELS, service=service
        )
        endpoints.append(MirrorEndpoint(address, spiffe_id.namespace, name))
    objects[mirror, "endpointslices", target.namespace, f"{target.name}.accounts"] = MirrorSlice(
        target.name, NO_PORT, tuple(endpoints), for_ztunnels
    )
    return objects
