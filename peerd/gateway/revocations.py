"""Certificate revocation for gateways, which use the same lists as ztunnels (ConfigMap `istio-ca-crl`).

Envoy's own check requires a revocation list for every issuer in the caller's chain. But Istio has lists only
for the root and the local CA. So gateways do not use that check. Instead, they look up the chain's serial
numbers in the lists.
"""

import heapq
from collections.abc import Callable, Iterable

import msgspec
import structlog

from peerd import limits
from peerd.identity.ca_bundle import CRL
from peerd.identity.pem import readable_revocation_lists
from peerd.kube.resources import CRL_CONFIG_MAP
from peerd.model.changes import Change, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import ObjectKey
from peerd.state.journal import StateError
from peerd.state.keyed_log import Table

log = structlog.get_logger("peerd")

_DECODER = msgspec.msgpack.Decoder(tuple[str, ...])


class Revocations:
    """Follows the ConfigMap `istio-ca-crl` in the system namespace.

    If the ConfigMap's text is damaged, the lists that are still readable are used. The serial numbers from
    the last undamaged text also stay revoked.

    Args:
        table: keeps the serial numbers from the last undamaged text across restarts. If it is None, a restart
            loses these numbers.
        report: called with the current problem, or with an empty tuple if there is none.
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
        self._good = _DECODER.decode(recorded[CRL]) if CRL in recorded else ()
        self._is_recorded = CRL in recorded
        self.serials: tuple[str, ...] = ()
        """The sorted serial numbers of revoked certificates, in Envoy's format."""

    def apply(self, changes: Iterable[Change]) -> None:
        for change in changes:
            if isinstance(change, ObjectChange) and (change.kind, change.key) == ("ConfigMap", self._key):
                config_map = change.object
                text = config_map.data.get(CRL, "") if isinstance(config_map, ConfigMap) else ""
                self.serials, damage = revoked(text) if text.strip() else ((), "")
                if damage:
                    both = dict.fromkeys((*self.serials, *self._good))
                    self.serials = tuple(sorted([*both][: limits.GATEWAY_REVOKED.value]))
                elif self.serials != self._good:
                    self._record(self.serials)
                self._report((self._problem(damage),) if damage else ())

    def _problem(self, damage: str) -> Diagnostic:
        refused = f"only {len(self.serials)} certificates" if self.serials else "no revoked certificate"
        return Diagnostic(
            f"ConfigMap/{self._key}",
            f"data[{CRL}]",
            f"{damage}. Gateways refuse {refused}: they use the readable lists and the last undamaged text",
            "correct it",
        )

    def _record(self, serials: tuple[str, ...]) -> None:
        self._good = serials
        if self._table is None:
            return
        self._table.put(CRL, msgspec.msgpack.encode(serials), replaces=self._is_recorded)
        self._is_recorded = True
        try:
            self._table.flush(sync=False)
        except StateError as error:
            log.warning("revocation_list_not_recorded", reason=str(error))


def revoked(text: str) -> tuple[tuple[str, ...], str]:
    """Return the serial numbers in all lists of *text*, and the errors of unreadable lists.

    Expired lists are used too, as in ztunnel.
    """
    lists, damage = readable_revocation_lists(text.encode())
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
