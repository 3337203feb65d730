"""peerd's debug pages as records. overview.py has the page `overview`.

A command may be older or newer than the peerd that it asks. So a record has only the fields that commands
read, a field that the last release lacks has a default, and states and reasons stay texts.
Times are RFC 3339, or empty.
"""

from collections.abc import Iterable
from dataclasses import dataclass

import msgspec

from peerd.model.call_status import CallStatus
from peerd.model.diagnostic import Diagnostic
from peerd.model.mirror_secret import MirrorsView
from peerd.model.mode import refusal_of_removed
from peerd.model.record import Record
from peerd.model.routing import PathQuality, Reason
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, Replica, read_page, read_paged, running_replicas
from peerd.operate.errors import errors_of
from peerd.operate.oldest_release import refusal_of_older

CONTROL_PLANE, DATA_PLANE = "controlPlane", "dataPlane"


class OtherVersionError(PageError):
    """A page has not the form that this version knows."""


@dataclass(frozen=True)
class Page[T]:
    """The page `/debug/<name>`, and the type of its content."""

    name: str
    form: type[T]

    def decode(self, content: object) -> T:
        """Return the records in the page's JSON; raises OtherVersionError."""
        says = content if isinstance(content, dict) else {}
        if refusal := refusal_of_older(str(says.get("version"))) or refusal_of_removed(says.get("mode")):
            raise OtherVersionError(refusal)
        try:
            return msgspec.convert(content, self.form)
        except msgspec.ValidationError as error:
            raise OtherVersionError(
                f"the cluster's peerd is too old or too new for this command (page {self.name}: {error});"
                " upgrade the older of the two"
            ) from error

    async def read(self, cluster: Cluster, replica: Replica | None = None) -> T:
        """Ask *replica*, or else the first one that runs. Raises PageError, or NotDoneError if none runs."""
        replica = replica or (await running_replicas(cluster))[0]
        with errors_of(cluster.context):
            return self.decode(await read_page(cluster, replica, self.name))


class Part(Record, frozen=True, rename="camel"):
    """A part of a page."""


class PeerRow(Part, frozen=True):
    """One link, as one replica sees it."""

    gateway: str
    cluster: str
    state: str
    since: str
    reason: str
    connected: bool
    services: int
    last_heartbeat: str
    refused: dict[str, str]
    version: str = ""  # of the peer's peerd
    drift: str = ""
    told_addresses: tuple[str, ...] = ()
    told_control_addresses: tuple[str, ...] | None = None
    pinned_issuers: tuple[str, ...] = ()
    admitted_issuers: tuple[str, ...] = ()  # the CAs that may call us because of this link
    peer_network: str = ""  # as the peer names it
    draining: int = 0
    lost_at: str = ""
    data_plane_reason: str = ""  # that the condition will have
    quality: PathQuality | None = None  # also None while the path is not measured


class Dial(Part, frozen=True):
    """One test connection. `failed` names the step that failed, if any."""

    address: str
    host: str
    failed: str
    reason: str
    cause: str = ""


class Dials(Part, frozen=True):
    """The test connections to one peer. `data_plane` is None if no gateway is needed."""

    control_plane: tuple[Dial, ...]
    data_plane: tuple[Dial, ...] | None

    def to(self, plane: str) -> tuple[Dial, ...] | None:
        return self.control_plane if plane == CONTROL_PLANE else self.data_plane


class ClusterRow(Part, frozen=True):
    """One cluster's part in a name; see `ServingCluster`."""

    cluster: str
    gateway: str
    healthy: int | None
    share: int = 100
    reason: str = Reason.SERVING
    rules: tuple[str, ...] = ()


class NameRow(Part, frozen=True):
    """A name and its clusters; see `ServedName`."""

    name: str
    namespace: str
    host: str
    clusters: tuple[ClusterRow, ...]
    trouble: CallStatus | None = None
    subsets: dict[str, tuple[str, ...]] = {}


class Names(Part, frozen=True):
    """Some or all names of a cluster."""

    names: list[NameRow]


class RootRow(Part, frozen=True):
    """A root that a cluster trusts; see `Root`."""

    key_sha256: str
    name: str
    not_after: str
    trust_domain: str
    since: str


class TrustedDomain(Part, frozen=True):
    """An entry of a cluster's list. `root` is a SHA-256, or empty for the cluster's own roots."""

    name: str
    root: str = ""
    renewed_at: str = ""


class TrustPart(Part, frozen=True):
    """What a cluster signs with and trusts; see `Trust`."""

    issuer: str
    issuer_since: str
    lifetime_seconds: float
    behind: bool
    roots: tuple[RootRow, ...]
    listed: tuple[TrustedDomain, ...] = ()


class BrokenLink(Part, frozen=True):
    """A link of another cluster that is not live."""

    cluster: str
    state: str
    since: str
    reason: str


class MeshRow(Part, frozen=True):
    """One cluster of the mesh. The fields after `shown` count only if it shares its view."""

    cluster: str
    heard: bool
    unknown_since: str
    known_by: str = ""
    trust_domain: str = ""
    trust: TrustPart | None = None
    shown: bool = False
    names: int | None = None
    problems: int | None = None
    live: tuple[str, ...] = ()
    broken: tuple[BrokenLink, ...] = ()
    more: int = 0


class Subscription(Part, frozen=True):
    """How far a client has got with one type of resources."""

    status: str
    sent: str
    acked: str
    sent_time: str
    last_error: str


class ClientRow(Record, frozen=True):
    """One stream, under istiod's names. The keys of `resources` are type URLs."""

    proxy: str
    proxy_type: str
    cluster_id: str
    istio_version: str
    resources: dict[str, Subscription]


class FlowRow(Part, frozen=True):
    """The connections and bytes from one cluster to another. None is unknown."""

    source: str
    destination: str
    opened: int | None
    failed: int | None
    requested: int | None
    answered: int | None
    counted_in: str
    state: str
    partial: bool
    age_seconds: float | None
    seconds: float | None


class CountRow(Part, frozen=True):
    """How complete the traffic numbers of one cluster are."""

    cluster: str
    state: str
    partial: bool
    more: int


class Flows(Part, frozen=True):
    """The traffic of the mesh. `flows` is None if nobody counts."""

    flows: tuple[FlowRow, ...] | None = None
    clusters: tuple[CountRow, ...] = ()


PEERS = Page("peers", list[PeerRow])
PROBE = Page("probe", Dials)
NAMES = Page("names", Names)
MESH = Page("mesh", list[MeshRow])
SYNCZ = Page("syncz", list[ClientRow])
TRAFFIC = Page("traffic", Flows)
MIRRORS = Page("mirrors", MirrorsView)
DIAGNOSTICS = Page("diagnostics", list[Diagnostic])


async def read_names(cluster: Cluster, gateways: Iterable[str] = ()) -> list[NameRow]:
    """Return all names, or those that come through *gateways*. Raises the same errors as `Page.read`."""
    replica = (await running_replicas(cluster))[0]
    with errors_of(cluster.context):
        return NAMES.decode(await read_paged(cluster, replica, "names", gateway=",".join(gateways))).names
