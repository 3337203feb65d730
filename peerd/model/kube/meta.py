"""Metadata, conditions and selectors that several kinds share."""

from collections.abc import Mapping

import msgspec

from peerd.model.record import Record


class KubeRecord(Record, frozen=True, rename="camel"):
    """A part of an object; `serviceAccountName` in the API is `service_account_name` here."""


class Annotations(Record, frozen=True):
    """The annotations that peerd reads; decoding drops all others. A missing annotation is empty."""

    redirection: str = msgspec.field(name="ambient.istio.io/redirection", default="")
    waypoint_inbound_binding: str = msgspec.field(
        name="ambient.istio.io/waypoint-inbound-binding", default=""
    )
    waypoint_canary_weight: str = msgspec.field(name="istio.io/use-waypoint-canary-weight", default="")
    auto_registration_group: str = msgspec.field(name="istio.io/autoRegistrationGroup", default="")
    dry_run: str = msgspec.field(name="istio.io/dry-run", default="")
    traffic_distribution: str = msgspec.field(name="networking.istio.io/traffic-distribution", default="")
    gateway_service_account: str = msgspec.field(name="gateway.istio.io/service-account", default="")
    gateway_trust_domain: str = msgspec.field(name="gateway.istio.io/trust-domain", default="")
    preferred_data_plane: str = msgspec.field(
        name="peering.solo.io/preferred-data-plane-service-type", default=""
    )
    draining_weight: str = msgspec.field(name="solo.io/draining-weight", default="")
    data_plane: str = msgspec.field(name="peering.solo.io/data-plane-service-type", default="")
    cluster_names: str = msgspec.field(name="peering.peerd.io/cluster-names", default="")
    may_differ: str = msgspec.field(name="peering.peerd.io/may-differ", default="")
    bridge: str = msgspec.field(name="peering.peerd.io/bridge", default="")
    # On Services and Namespaces (docs/steering.md). The last one is also read on istio-remote Gateways.
    failover: str = msgspec.field(name="peering.peerd.io/failover", default="")
    weights: str = msgspec.field(name="peering.peerd.io/weights", default="")
    min_ready: str = msgspec.field(name="peering.peerd.io/min-ready", default="")
    allow_steering: str = msgspec.field(name="peering.peerd.io/allow-steering", default="")
    # peerd's own annotations, on istio-remote Gateways (docs/peering.md).
    peer_service_account: str = msgspec.field(name="peering.peerd.io/service-account", default="")
    peer_namespace: str = msgspec.field(name="peering.peerd.io/system-namespace", default="")
    peer_issuer: str = msgspec.field(name="peering.peerd.io/issuer-sha256", default="")
    peer_expiry: str = msgspec.field(name="peering.peerd.io/expire-after", default="")
    peer_revision: str = msgspec.field(name="peering.peerd.io/revision", default="")
    peer_takeover: str = msgspec.field(name="peering.peerd.io/allow-takeover", default="")
    peer_namespaces: str = msgspec.field(name="peering.peerd.io/import-namespaces", default="")
    peer_domains: str = msgspec.field(name="peering.peerd.io/segment-domains", default="")


class OwnerReference(KubeRecord, frozen=True):
    """The object that owns this one."""

    kind: str = ""
    name: str = ""
    api_version: str = ""
    controller: bool = False


class ObjectMeta(KubeRecord, frozen=True):
    """The metadata of an object. Times are RFC 3339 in UTC, so they sort as text."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    creation_timestamp: str = ""
    deletion_timestamp: str = ""
    generate_name: str = ""
    generation: int = 0
    labels: dict[str, str] = {}
    annotations: Annotations = Annotations()
    owner_references: tuple[OwnerReference, ...] = ()

    @property
    def known(self) -> Annotations:
        return self.annotations


class AnnotatedMeta(ObjectMeta, frozen=True):
    """Keeps all annotations: an alias template can use any, and a misspelt restriction must be noticed."""

    annotations: dict[str, str] = {}  # type: ignore[assignment]

    @property
    def known(self) -> Annotations:
        return msgspec.convert(self.annotations, Annotations)


def oldest_first(created: str) -> str:
    """Return a sort key for a creation time. An object without a creation time counts as the newest."""
    return created or "~"


class ObjectKey(Record, frozen=True, order=True):
    """Namespace and name. The namespace is empty for cluster-scoped kinds."""

    namespace: str
    name: str

    @classmethod
    def parse(cls, text: str) -> "ObjectKey":
        namespace, slash, name = text.partition("/")
        return cls(namespace, name) if slash else cls("", text)

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class KubeObject(KubeRecord, frozen=True):
    """The base of every kind."""

    metadata: ObjectMeta = ObjectMeta()

    @property
    def key(self) -> ObjectKey:
        return ObjectKey(self.metadata.namespace, self.metadata.name)


class StatusCondition(KubeRecord, frozen=True):
    """One of `status.conditions`, with all fields (`metav1.Condition`)."""

    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    observed_generation: int = 0
    last_transition_time: str = ""


class ConditionsStatus(KubeRecord, frozen=True):
    """A status. peerd reads only its conditions."""

    conditions: tuple[StatusCondition, ...] = ()


class TargetReference(KubeRecord, frozen=True):
    """A reference to another object, such as `targetRef` in policies and endpoints."""

    group: str = ""
    kind: str = ""
    name: str = ""
    namespace: str = ""
    uid: str = ""


class LabelRequirement(KubeRecord, frozen=True):
    """An entry of `matchExpressions`. The operator is In, NotIn, Exists or DoesNotExist."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        value = labels.get(self.key)
        match self.operator:
            case "In":
                return value in self.values
            case "NotIn":
                return value not in self.values
            case "Exists":
                return value is not None
            case "DoesNotExist":
                return value is None
            case _:
                return False


class LabelSelector(KubeRecord, frozen=True):
    """A label selector. Istio's own kinds use `matchLabels` only."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[LabelRequirement, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        """An empty selector matches everything."""
        return self.match_labels.items() <= labels.items() and all(
            requirement.matches(labels) for requirement in self.match_expressions
        )
