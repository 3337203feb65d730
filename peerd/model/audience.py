"""The clusters that may import and call a service, if not all may (docs/optional/restricted-exports.md)."""

import msgspec

from peerd.model.address import Workload
from peerd.model.record import Record

EVERYBODY, NOBODY = "*", "none"


class KnownCluster(Record, frozen=True, order=True):
    """A cluster id and the CA that signs for it. Only the CA can be verified: anybody can claim an id."""

    cluster: str
    issuer: str  # SHA-256 (hex) of the CA's public key


class ClusterList(Record, frozen=True):
    """The value of `export-to` or `importers`."""

    names: tuple[str, ...] | None = ()  # None: all clusters
    pins: tuple[KnownCluster, ...] = ()  # only in `importers`


class Audience(Record, frozen=True):
    """Chosen clusters. Wherever an Audience is optional, None means all clusters."""

    clusters: tuple[KnownCluster, ...] = ()  # sorted
    # Our machines on other networks call through our gateway, too. This is the issuer of their certificates.
    # It is empty if another cluster may have the same CA.
    own_issuer: str = ""
    open_to_sidecars: bool = False  # the operator lets every cluster use the gateway's port for sidecars

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(each.cluster for each in self.clusters))

    @property
    def issuers(self) -> tuple[str, ...]:
        """The CAs whose workloads may pass the gateway."""
        return tuple(sorted({self.own_issuer, *(each.issuer for each in self.clusters)} - {""}))


class Visibility(Record, frozen=True):
    """Which peers may see an exported name."""

    segment_only: bool = False
    audience: Audience | None = None

    def includes(self, peer: KnownCluster | None, *, same_segment: bool) -> bool:
        """If *peer* is None, answer for the peers that no export names."""
        is_chosen = self.audience is None or peer in self.audience.clusters
        return is_chosen and (same_segment or not self.segment_only)


class ExportedWorkload(Record, frozen=True):
    """An endpoint for peers on our network, with all the exported names that it serves."""

    workload: Workload
    visibilities: tuple[Visibility, ...]  # one for each of `workload.services`

    def seen_by(self, peer: KnownCluster | None, *, same_segment: bool) -> Workload | None:
        """Return the workload with only the names that *peer* may see, or None if there are none."""
        pairs = zip(self.workload.services, self.visibilities, strict=True)
        services = tuple(entry for entry, each in pairs if each.includes(peer, same_segment=same_segment))
        if len(services) == len(self.visibilities):
            return self.workload
        return msgspec.structs.replace(self.workload, services=services) if services else None
