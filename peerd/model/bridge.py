"""The gateway's bridge between HBONE and the older mutual TLS of sidecars (docs/optional/sidecars.md)."""

from enum import StrEnum

from peerd.model.record import Record

ANY = "*"


class Way(StrEnum):
    """The direction of a call over the bridge."""

    TO_SIDECARS = "to-sidecars"  # from a caller that uses HBONE to Pods with a sidecar
    FROM_SIDECARS = "from-sidecars"  # from a sidecar to ambient Pods or a waypoint


class Callers(Record, frozen=True, order=True):
    """One entry of the annotation. The account, or both fields, may be ANY."""

    namespace: str
    account: str

    def __str__(self) -> str:
        return ANY if self.namespace == ANY else f"{self.namespace}/{self.account}"

    def include(self, namespace: str, account: str) -> bool:
        return self.namespace in {ANY, namespace} and self.account in {ANY, account}


class Bridge(Record, frozen=True):
    """The open bridge of one Service."""

    callers: tuple[Callers, ...]
    identities: tuple[str, ...]  # of our gateways; both ends of a call see one of these
