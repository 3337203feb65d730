"""Metadata, conditions and selectors that several kinds share."""

from collections.abc import Mapping

import msgspec

from peerd.model.key import concerns_peerd
from peerd.model.keys import relevant
from peerd.model.record import Record


class KubeRecord(Record, frozen=True, rename="camel"):
    """A part of an object; `serviceAccountName` in the API is `service_account_name` here."""


class OwnerReference(KubeRecord, frozen=True):
    """The object that owns this one."""

    kind: str = ""
    name: str = ""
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
    annotations: dict[str, str] = {}  # only those that concern peerd and are not empty
    owner_references: tuple[OwnerReference, ...] = ()

    def __post_init__(self) -> None:
        if self.annotations and not all(
            text and concerns_peerd(name) for name, text in self.annotations.items()
        ):
            kept = {name: text for name, text in relevant(self.annotations).items() if text}
            msgspec.structs.force_setattr(self, "annotations", kept)


class AnnotatedMeta(ObjectMeta, frozen=True):
    """Keeps all annotations: an alias template can use any, and an inventory's are written as they are."""

    def __post_init__(self) -> None:
        pass


def oldest_first(created: str) -> str:
    """Return a sort key for a creation time. An object without a creation time counts as the newest."""
    return created or "~"


class ObjectKey(Record, frozen=True, order=True):
    """Namespace and name. The namespace is empty for cluster-scoped kinds."""

    namespace: str
    name: str

    @classmethod
    def parse(cls, text: str) -> ObjectKey:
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
        """Return whether this selects *labels*. An empty selector matches everything."""
        return self.match_labels.items() <= labels.items() and all(
            requirement.matches(labels) for requirement in self.match_expressions
        )
