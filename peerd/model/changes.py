"""The inputs of derivation: changes of objects, of peers, and of what peerd has recorded.

In every change, a new value of None means that the item was deleted or withdrawn.
"""

from enum import Enum, auto
from typing import Any

from peerd.model.address import Workload
from peerd.model.audience import Audience, KnownCluster
from peerd.model.federation import Allocation, FederatedService, GatewayHistory, PeerView, Takeover, Trust
from peerd.model.generated import IstiodFlags
from peerd.model.kube.meta import KubeObject, ObjectKey
from peerd.model.mirror import PortOverride
from peerd.model.record import Record
from peerd.model.rollout import Rollout, RolloutKey
from peerd.model.routing import Probed


class ObjectChange(Record, frozen=True):
    """A change of an object in the local cluster."""

    kind: str  # `Kind.name`
    key: ObjectKey
    object: KubeObject | None


class GeneratedChange(Record, frozen=True):
    """A change of a generated object in the local cluster. Derivation ignores such changes (decision D5)."""

    kind: str
    key: ObjectKey
    object: dict[str, Any] | None  # the JSON without `metadata.managedFields`


class ImportChange(Record, frozen=True):
    """A change of a service that a peer exports."""

    peer: ObjectKey  # of the istio-remote Gateway
    name: str
    service: FederatedService | None


class ImportedWorkloadChange(Record, frozen=True):
    """A change of a peer's endpoint that is on our own (flat) network (decision D31)."""

    peer: ObjectKey  # of the istio-remote Gateway
    uid: str  # as in the peer's cluster
    workload: Workload | None  # as the peer sent it; its services are named `<namespace>/<global host>`


class PeerChange(Record, frozen=True):
    """A change of the known state of a peer. `view` is None if the peer's Gateway was deleted."""

    peer: ObjectKey
    view: PeerView | None


class GatewayHistoryChange(Record, frozen=True):
    """A change of a peer's GatewayHistory. `history` is None if the peer's Gateway was deleted."""

    peer: ObjectKey
    history: GatewayHistory | None


class ProbeChange(Record, frozen=True):
    """New results of the probes of a peer. `probed` is None if there are none."""

    peer: ObjectKey
    probed: Probed | None


class ReconnectChange(Record, frozen=True):
    """A step by which our Envoys replace connections that may be dead. `key` is from `Commit.envoy_pools`."""

    key: tuple[str, str]
    parts: int


class GatewayReading(Enum):
    """Whether peerd can read the failed tunnels of its gateway Pods."""

    NO_PODS = auto()
    COMPLETE = auto()
    INCOMPLETE = auto()


class FailedTunnelsChange(Record, frozen=True):
    """News about the tunnels that our own gateways could not open."""

    hosts: frozenset[str]  # the `statistics_name` of all that have failed lately
    reading: GatewayReading


class AllocationChange(Record, frozen=True):
    """Addresses were allocated to a host name, or were freed."""

    host: str
    allocation: Allocation | None


class TakeoverChange(Record, frozen=True):
    """A takeover was recorded or forgotten. Derivation decides what to record (`Commit.takeovers`, D23)."""

    service: str  # `<namespace>/<name>` of the Service
    takeover: Takeover | None


class IstiodChange(Record, frozen=True):
    """A change of the known state of the istiod in our cluster (decision D41)."""

    flags: IstiodFlags


class PortOverrideChange(Record, frozen=True):
    """The running istiods have answered which port of a gateway their Envoys dial."""

    override: PortOverride


class MirrorSyncChange(Record, frozen=True):
    """`taken` has each cluster whose mirror an istiod has read, and whether all istiods follow it."""

    taken: dict[str, bool]


class WrittenWeightChange(Record, frozen=True):
    """The API server has this weight for a local Pod's WorkloadEntry. None: the object is gone.

    A hidden ServiceEntry, which may select such entries, has the weight 0. So has a spare entry.
    """

    key: str  # `<Kind>/<namespace>/<name>`
    weight: int | None
    pod: tuple[str, str] = ("", "")  # the name and uid of the Pod that owns the entry
    address: str = ""


class RefusedWeightsChange(Record, frozen=True):
    """The API server refuses the WorkloadEntries of a Service's local Pods. An empty `reason` ends that."""

    service: str  # `<namespace>/<name>`
    reason: str = ""
    is_retrying: bool = False


class TrustChange(Record, frozen=True):
    """A change of the roots and trust domains that our cluster trusts."""

    trust: Trust
    issuer: str = ""  # SHA-256 (hex) of the public key of our own CA
    has_revocations: bool = False


class RenewalChange(Record, frozen=True):
    """The CAs that count in place of a pinned one, the current one first. None: only the pinned one."""

    pin: KnownCluster
    issuers: tuple[str, ...] | None


class LinkedChange(Record, frozen=True):
    """The clusters that may import and call while there is no list of importers. None: all of them."""

    linked: Audience | None


class RolloutChange(Record, frozen=True):
    """A peer's waypoint counts as equal to ours. None: only while it is equal."""

    key: RolloutKey
    rollout: Rollout | None


Change = (
    ObjectChange
    | ImportChange
    | ImportedWorkloadChange
    | PeerChange
    | GatewayHistoryChange
    | ProbeChange
    | ReconnectChange
    | FailedTunnelsChange
    | AllocationChange
    | TakeoverChange
    | IstiodChange
    | MirrorSyncChange
    | PortOverrideChange
    | WrittenWeightChange
    | RefusedWeightsChange
    | TrustChange
    | RenewalChange
    | LinkedChange
    | RolloutChange
)
