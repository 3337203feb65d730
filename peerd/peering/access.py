"""Decides which control planes may connect to the peer port, and checks their segment and network."""

from collections import defaultdict
from collections.abc import Callable, Iterable

from peerd.model.audience import Audience, KnownCluster
from peerd.model.federation import PeerInfo, RemotePeer
from peerd.model.identity import PeerRefusedError, SpiffeId, check_peer, parse_spiffe_id
from peerd.model.keys import IMPORTERS, LINKED_FROM
from peerd.model.kube.meta import ObjectKey
from peerd.peering.core.messages import Hello, PeerProtocolError, incompatible, parse_hello
from peerd.peering.core.validation import expected_identity
from peerd.transport.base import PeerCertificate, StatusCode, Stream, StreamClosed

IsLinked = Callable[[KnownCluster, str, SpiffeId, str], bool]
"""Gets a control plane's cluster, network and identity, and our trust domain (`LinkedClusters.admit`)."""


def is_barred(closed: StreamClosed) -> bool:
    """Return whether a peer ended our stream because we may not import from it."""
    return closed.code is StatusCode.PERMISSION_DENIED and IMPORTERS.name in closed.message


class PeerAuthorizer:
    """Accepts control planes by identity and issuer.

    An identity is accepted if it has the namespace and service account of our own control plane, and its
    trust domain is ours, one of *trust_domains* or *listed*. It is also accepted if one of our Gateways names
    it. The peer's cluster must be in the list of importers or, without such a list, among the *linked* ones.

    *own* returns our present identity, which may change: the mesh can move to another trust domain.

    An automatic link names an identity that other members announced without proof. So that identity is
    accepted only after the peer has proved it on that link. *answered* says whether the peer has done so.
    """

    def __init__(
        self,
        own: Callable[[], SpiffeId],
        cluster: str,
        trust_domains: Iterable[str] = (),
        *,
        answered: Callable[[ObjectKey], bool] = lambda _gateway: False,
        listed: Callable[[], Iterable[str]] = tuple,
        linked: IsLinked | None = None,
    ) -> None:
        self._linked = linked
        self._listed = listed
        self._cluster = cluster
        self._own = own
        self._trust_domains = frozenset(trust_domains)
        self._answered = answered
        self._gateways: dict[str, RemotePeer] = {}
        self._importers: frozenset[KnownCluster] | None = None

    def set_importers(self, importers: Audience | None) -> None:
        """From now on, accept only these clusters. None means that there is no list."""
        self._importers = None if importers is None else frozenset(importers.clusters)

    def configure(self, name: str, remote: RemotePeer | None) -> Callable[[str, SpiffeId], bool] | None:
        """Add, edit or delete a Gateway.

        If the change may refuse a peer that is connected, return a function that says, from a peer's cluster
        and identity, whether to authorize it again.
        """
        before = self._gateways.pop(name, None)
        pinned = lost = None
        if remote is not None:
            self._gateways[name] = remote
            if _pin(remote) and (before is None or _pin(before) != _pin(remote)):
                pinned = remote.cluster
        if before is not None and (remote is None or expected_identity(remote) != expected_identity(before)):
            identity = expected_identity(before)
            lost = None if identity in self._like_ours() or identity in self.identities else identity
        if pinned is None and lost is None:
            return None
        return lambda cluster, identity: cluster == pinned or identity == lost

    def authorize(self, stream: Stream) -> tuple[Hello, PeerCertificate]:
        """Return the Hello and the certificate of the peer that opened *stream*.

        Raises:
            StreamClosed: the peer is refused. The status is UNAUTHENTICATED if there is no certificate,
                INVALID_ARGUMENT if the metadata is incomplete, and FAILED_PRECONDITION if there is no common
                protocol version. It is PERMISSION_DENIED if the identity or the issuer is not accepted; the
                exception's `__cause__` then lists the accepted values.
        """
        hello, certificate = self.identify(stream)
        for gateway in self._gateways.values():
            if gateway.cluster == hello.cluster and _pin(gateway):
                self._check(hello, certificate, *gateway.issuers)
        issuer = certificate.issuer_key_sha256
        peer = KnownCluster(hello.cluster, issuer)
        if self._importers is None:
            self._check_linked(peer, hello, certificate)
        elif peer not in self._importers:
            raise StreamClosed(
                StatusCode.PERMISSION_DENIED,
                f"cluster {self._cluster} does not let cluster {hello.cluster} import; its operator can add"
                f" {hello.cluster}={issuer} to the annotation {IMPORTERS} of its system Namespace",
            )
        if reason := incompatible(hello):
            raise StreamClosed(StatusCode.FAILED_PRECONDITION, reason)
        return hello, certificate

    def _check_linked(self, peer: KnownCluster, hello: Hello, certificate: PeerCertificate) -> None:
        identity, own_domain = parse_spiffe_id(certificate.uris[0]), self._own().trust_domain
        if self._linked is not None and not self._linked(peer, hello.network, identity, own_domain):
            # The peer moves its calls away only if the message names `importers` (`is_barred`).
            raise StreamClosed(
                StatusCode.PERMISSION_DENIED,
                f"cluster {self._cluster} has no link to cluster {peer.cluster} and no annotation {IMPORTERS}"
                f"; its operator can link back, or add {peer.cluster}={peer.issuer} to the annotation"
                f" {LINKED_FROM} of its system Namespace",
            )

    def identify(self, stream: Stream) -> tuple[Hello, PeerCertificate]:
        """Like `authorize`, but accept a control plane of any cluster."""
        certificate = stream.certificate
        if certificate is None:
            raise StreamClosed(StatusCode.UNAUTHENTICATED, "the peer port requires a client certificate")
        try:
            hello = parse_hello(stream.metadata)
        except PeerProtocolError as error:
            raise StreamClosed(StatusCode.INVALID_ARGUMENT, str(error)) from None
        self._check(hello, certificate)
        return hello, certificate

    @property
    def identities(self) -> frozenset[SpiffeId]:
        return self._like_ours().union(
            expected_identity(gateway)
            for gateway in self._gateways.values()
            if not gateway.automatic or self._answered(gateway.key)
        )

    def _like_ours(self) -> frozenset[SpiffeId]:
        """Return the identities that need no Gateway."""
        own = self._own()
        return frozenset(
            SpiffeId(domain, own.namespace, own.service_account)
            for domain in {own.trust_domain, *self._trust_domains, *self._listed()}
        )

    def _check(self, hello: Hello, certificate: PeerCertificate, *issuers: str) -> None:
        accepted = self._like_ours()
        if not {str(each) for each in accepted}.issuperset(certificate.uris):
            # Reading all Gateways takes milliseconds with 2,000 peers, so do it only when needed.
            accepted = self.identities
        try:
            check_peer(certificate.uris, certificate.issuer_key_sha256, accepted, issuers)
        except PeerRefusedError as error:
            refusal = f"cluster {self._cluster} refuses cluster {hello.cluster}"
            raise StreamClosed(
                StatusCode.PERMISSION_DENIED,
                f"{refusal}: {error.shown}; the refusing peerd logs the identities that it accepts",
            ) from PeerRefusedError(f"{refusal}: {error}")


def _pin(gateway: RemotePeer) -> tuple[str, ...] | None:
    """Automatic links pin no dialler, because their peers may change to a new CA (core/linking.py)."""
    return (gateway.cluster, *gateway.issuers) if gateway.pin else None


class PeerLocations:
    """The segment and the network of each peer that we dial.

    A peer that connects to us names its segment and network in its Hello, without proof. That claim is
    checked against the PeerInfo that we receive when we dial the peer ourselves.
    """

    def __init__(self) -> None:
        self._known: dict[ObjectKey, tuple[str, str, str]] = {}  # cluster, segment, network
        self._gateways: defaultdict[str, set[ObjectKey]] = defaultdict(set)  # by cluster
        self._changed: Callable[[str], None] = lambda _cluster: None

    def on_change(self, changed: Callable[[str], None]) -> None:
        """Call *changed* with the id of each cluster whose location changes. Only one listener is kept."""
        self._changed = changed

    def put(self, gateway: ObjectKey, info: PeerInfo | None) -> None:
        location = (info.cluster, info.segment, info.network) if info is not None else None
        before = self._known.pop(gateway, None)
        if before is not None:
            self._gateways[before[0]].discard(gateway)
            if not self._gateways[before[0]]:
                del self._gateways[before[0]]
        if location is not None:
            self._known[gateway] = location
            self._gateways[location[0]].add(gateway)
        if location != before:
            for cluster in dict.fromkeys(each[0] for each in (before, location) if each is not None):
                self._changed(cluster)

    def in_segment(self, cluster: str, segment: str) -> bool:
        """Return True unless a PeerInfo of *cluster* names a segment other than *segment*."""
        return all(self._known[gateway][1] == segment for gateway in self._gateways.get(cluster, ()))

    def on_network(self, cluster: str, network: str) -> bool:
        """Return True unless a PeerInfo of *cluster* names a network other than *network*."""
        return all(self._known[gateway][2] == network for gateway in self._gateways.get(cluster, ()))
