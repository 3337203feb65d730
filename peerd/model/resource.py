"""Resources for clients: their types, their encoded bytes, and the responses that carry them."""

from collections.abc import Iterable

import xxhash

from peerd.model.address import NetworkAddress
from peerd.model.record import Record
from peerd.model.ztunnel_features import Feature

ADDRESS = "type.googleapis.com/istio.workload.Address"
AUTHORIZATION = "type.googleapis.com/istio.security.Authorization"

# Between peers (api/peering/v1).
FEDERATED_SERVICE = "type.googleapis.com/peerd.peering.v1.FederatedService"
SEGMENT = "type.googleapis.com/peerd.peering.v1.Segment"
PEER_INFO = "type.googleapis.com/peerd.peering.v1.PeerInfo"
MEMBER = "type.googleapis.com/peerd.peering.v1.Member"
VIEW = "type.googleapis.com/peerd.peering.v1.View"

# Types for our own east-west gateways, which are Envoys. The gateways read secrets only from files (decision
# D37).
_ENVOY = "type.googleapis.com/envoy.config."
LISTENER = f"{_ENVOY}listener.v3.Listener"
ROUTE = f"{_ENVOY}route.v3.RouteConfiguration"
CLUSTER = f"{_ENVOY}cluster.v3.Cluster"
ENDPOINT = f"{_ENVOY}endpoint.v3.ClusterLoadAssignment"
SECRET = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"  # noqa: S105 (a type)

# Types for istioctl. Their names do not begin with type.googleapis.com.
DEBUG = "istio.io/debug"
DEBUG_SYNCZ = "istio.io/debug/syncz"
DEBUG_CONFIG_DUMP = "istio.io/debug/config_dump"

SHORT_NAMES = {
    ADDRESS: "WDS",
    AUTHORIZATION: "WADS",
    FEDERATED_SERVICE: "FSDS",
    SEGMENT: "SGDS",
    PEER_INFO: "PIDS",
    MEMBER: "MDS",
    VIEW: "VDS",
    CLUSTER: "CDS",
    ENDPOINT: "EDS",
    LISTENER: "LDS",
    ROUTE: "RDS",
}
"""The names of types in syncz and metrics (decision D19)."""

DELTA_METHOD = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
STATE_OF_THE_WORLD_METHOD = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
CREATE_CERTIFICATE_METHOD = "/istio.v1.auth.IstioCertificateService/CreateCertificate"
RENEW_TOKEN_METHOD = "/peerd.machines.v1.Machines/RenewToken"  # noqa: S105 (a method)

Alias = str | NetworkAddress
"""Another name of a resource. A NetworkAddress stands for its `key()`, which is computed only when needed."""


class Resource(Record, frozen=True):
    """One encoded resource."""

    name: str
    version: str  # the xxh64 of the payload in lower-case hex (decision D11)
    # The whole field 2 of a DeltaDiscoveryResponse: tag, length, and the `Resource` message with name,
    # version and payload. A response is made by joining frames.
    frame: bytes
    # On-demand subscriptions use the next two fields. A client can request the resource by one of its
    # `aliases` (`<network>/<ip>`), or subscribe to one of its `groups` (`node/<node>`,
    # `service/<namespace>/<hostname>`).
    aliases: tuple[Alias, ...] = ()
    groups: tuple[str, ...] = ()
    # When this field is set to a new group, clients first receive this resource. Then they receive all
    # members of that group again, because a client may have dropped them earlier (wire-contract §3.2).
    resend_group: str = ""
    # Some clients drop the members of this group while the resource is in this state. When the resource
    # changes, clients receive the members again.
    dropped_group: str = ""
    needs: tuple[Feature, ...] = ()  # a ztunnel that lacks one of these must not get the resource unchanged

    def alias_keys(self) -> tuple[str, ...]:
        return tuple([alias if isinstance(alias, str) else alias.key() for alias in self.aliases])


class ResourceChange(Record, frozen=True):
    """A resource was added, changed or removed. `resource` is None if it was removed."""

    type_url: str
    name: str
    resource: Resource | None


class Frame(Record, frozen=True):
    """One encoded response. Streams that need the same response share one object."""

    nonce: str
    message: bytes
    # A client is at this revision after it applies this frame and the earlier frames of the response. A
    # response has several frames if it is too large for one message.
    revision: int
    needs: frozenset[Feature] = frozenset()  # of all resources in the response


def digest(versions: Iterable[tuple[str, str]]) -> str:
    """Hash (name, version) pairs with XXH3-128. Their order has no effect (api/peering/v1/README.md §3)."""
    return digest_of_lines(digest_lines(versions))


def digest_lines(versions: Iterable[tuple[str, str]]) -> list[str]:
    """Return the lines that `digest` hashes. If there are many pairs, a caller can convert them in parts."""
    return [f"{name}\0{version}\0" for name, version in versions]


def digest_of_lines(lines: Iterable[str]) -> str:
    return xxhash.xxh3_128_hexdigest("".join(sorted(lines)).encode())


class EncodeError(ValueError):
    """A protobuf field cannot hold the value of a record. The message names the resource and the reason."""


class DecodeError(ValueError):
    """The bytes to decode are not the expected message, or they lack a field that a record needs."""
