"""Roots of other trust domains: MeshConfig `caCertificates[].trustDomains` (decision D14)."""

from collections.abc import Iterable, Mapping

import structlog

from peerd.derive.local.mesh import MeshConfigs, in_force
from peerd.identity.pem import PemError, read_certificates, write_certificates
from peerd.model.changes import Change, ObjectChange
from peerd.model.mesh import Settings

log = structlog.get_logger(__name__)


class OtherRoots:
    """Follows the mesh configuration. Pass `apply` the same object changes that derivation receives.

    An entry of `caCertificates` that is not PEM is logged and left out. One without trust domains is ignored.
    """

    def __init__(self, settings: Settings) -> None:
        self._configs = MeshConfigs(settings)
        self._roots: Mapping[str, bytes] = {}

    def current(self) -> Mapping[str, bytes]:
        """Return the roots as PEM, by trust domain. The result is the same object until something changes."""
        return self._roots

    def apply(self, changes: Iterable[Change]) -> None:
        touched = False
        for change in changes:
            if isinstance(change, ObjectChange) and change.kind == "ConfigMap":
                touched |= self._configs.put(change.key, change.object)
        if touched:
            self._roots = self._merged()

    def _merged(self) -> dict[str, bytes]:
        entries = in_force(self._configs.chosen())[1].ca_certificates
        merged: dict[str, bytes] = {}
        for position, entry in enumerate(entries):
            if not entry.trust_domains:
                continue
            try:
                roots = write_certificates(*read_certificates(entry.pem.encode()))
                fault = "" if roots else "is empty"
            except PemError as error:
                roots, fault = b"", str(error)
            if fault:
                log.warning("root_left_out", field=f"caCertificates[{position}].pem", reason=fault)
                continue
            for domain in entry.trust_domains:
                merged[domain] = merged.get(domain, b"") + roots
        return merged
