"""The certificates that gateways and peerd's own ports refuse. ztunnels use the same lists.

Envoy's own check requires a revocation list for every issuer in the caller's chain. But Istio has lists only
for the root and the local CA. So gateways do not use that check. Instead, they look up the chain's serial
numbers in the lists.
"""

import heapq
from collections.abc import Callable, Iterable

import msgspec
import structlog

from peerd import limits
from peerd.identity.ca_bundle import CRL, CaBundle
from peerd.identity.pem import readable_revocation_lists
from peerd.kube.resources import CRL_CONFIG_MAP
from peerd.model.changes import ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import ObjectKey
from peerd.model.problems.identity import IdentityProblem
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table

log = structlog.get_logger("peerd")

_DECODER = msgspec.msgpack.Decoder(tuple[str, ...])
_CONFIG_MAP, _CA = CRL, "ca"  # the two sources, as the state directory names them


class Revocations:
    """Follows the ConfigMap `istio-ca-crl` in the system namespace, and the file `ca-crl.pem` of our CA.

    If one of these texts is damaged, the lists that are still readable are used. The serial numbers from the
    last undamaged text also stay revoked.

    Args:
        table: keeps the serial numbers from the last undamaged texts across restarts. If it is None, a
            restart loses these numbers.
        report: called with the current problems, or with an empty tuple if there is none.
    """

    def __init__(
        self,
        system_namespace: str,
        table: Table | None = None,
        report: Callable[[tuple[Diagnostic, ...]], None] = lambda _problems: None,
    ) -> None:
        self._key = ObjectKey(system_namespace, CRL_CONFIG_MAP)
        self._table = table
        self._report = report
        recorded = {} if table is None else table.load()
        # The keys of these dicts are _CONFIG_MAP and _CA.
        self._good = {source: _DECODER.decode(raw) for source, raw in recorded.items()}
        self._present: dict[str, tuple[str, ...]] = {}
        self._problems: dict[str, Diagnostic] = {}
        self.serials: tuple[str, ...] = ()
        """The sorted serial numbers of revoked certificates, in Envoy's format."""
        self.numbers: frozenset[int] = frozenset()
        """The same serial numbers, for peerd's own ports."""

    def apply(self, changes: Iterable[ObjectChange]) -> None:
        for change in changes:
            if (change.kind, change.key) == ("ConfigMap", self._key):
                config_map = change.object
                text = config_map.data.get(CRL, "") if isinstance(config_map, ConfigMap) else ""
                self._read(
                    _CONFIG_MAP, text.strip().encode() or None, f"ConfigMap/{self._key}", f"data[{CRL}]"
                )

    def set_ca(self, bundle: CaBundle) -> None:
        self._read(_CA, bundle.crl or bundle.damaged_crl, bundle.source, CRL)

    def _read(self, source: str, text: bytes | None, where: str, field: str) -> None:
        serials, damage = ((), "") if text is None else revoked(text)
        good = self._good.get(source, ())
        if not damage and serials != good:
            self._record(source, serials)
        self._present[source] = (*serials, *good) if damage else serials
        # The CA's list comes first: in Kubernetes, the ConfigMap is only an older copy of it.
        both = dict.fromkeys((*self._present.get(_CA, ()), *self._present.get(_CONFIG_MAP, ())))
        self.serials = tuple(sorted([*both][: limits.GATEWAY_REVOKED.value]))
        self.numbers = frozenset(int(serial, 16) for serial in self.serials)
        self._problems.pop(source, None)
        if damage:
            refused = f"only {len(self.serials)} certificates" if self.serials else "no revoked certificate"
            self._problems[source] = IdentityProblem.RevocationsDamaged(where, field, damage, refused)
        self._report(tuple(self._problems.values()))

    def _record(self, source: str, serials: tuple[str, ...]) -> None:
        replaces, self._good[source] = source in self._good, serials
        if self._table is None:
            return
        self._table.put(source, msgspec.msgpack.encode(serials), replaces=replaces)
        try:
            self._table.flush(sync=False)
        except StateError as error:
            log.warning("revocation_list_not_recorded", reason=str(error))


def revoked(text: bytes) -> tuple[tuple[str, ...], str]:
    """Return the serial numbers in all lists of *text*, and the errors of unreadable lists.

    Expired lists are used too, as in ztunnel.
    """
    lists, damage = readable_revocation_lists(text)
    entries = [entry for each in lists for entry in each]
    if len(entries) > limits.GATEWAY_REVOKED.value:
        limits.hit(limits.GATEWAY_REVOKED)
        log.warning("revocation_list_cut", entries=len(entries), used=limits.GATEWAY_REVOKED.value)
        entries = heapq.nlargest(
            limits.GATEWAY_REVOKED.value, entries, key=lambda entry: entry.revocation_date_utc
        )
    return tuple(sorted({_as_envoy(entry.serial_number) for entry in entries})), damage


def _as_envoy(serial: int) -> str:
    digits = f"{serial:x}"
    return digits.zfill(len(digits) + len(digits) % 2)
