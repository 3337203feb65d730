"""Decides when and how the WorkloadEntry of a ready local Pod leaves its hostname, and becomes spare.

A global name's ServiceEntry may select these entries in place of the Pods. They must keep their labels until
it selects the Pods again. Otherwise all its calls would leave the cluster.
"""

from collections.abc import Mapping
from typing import Any

from peerd.derive.names.generated_names import listed_host, private_selector
from peerd.model.generated import Generated, GeneratedServiceEntry, GeneratedWorkloadEntry
from peerd.publish.generated_facts import Facts


class SpareEntries:
    """It only reads *wanted* and *live*, the generated objects by `<Kind>/<namespace>/<name>`."""

    def __init__(self, wanted: Mapping[str, Generated], live: Mapping[str, Facts]) -> None:
        self._wanted = wanted
        self._live = live
        self._old_selectors: dict[str, tuple[tuple[str, str], ...]] = {}  # by the key of their ServiceEntry
        self._waiting: set[str] = set()

    def follow(self, key: str) -> None:
        """Call this after each change of a wanted or live object."""
        wanted, live = self._wanted.get(key), self._live.get(key)
        self._old_selectors.pop(key, None)
        if not isinstance(wanted, GeneratedServiceEntry) or live is None:
            return
        of_entries = map(private_selector, (wanted.hosts[0], listed_host(wanted.service)))
        if wanted.selector != live.selector and live.selector in of_entries:
            self._old_selectors[key] = live.selector

    def must_wait(self, key: str) -> bool:
        """Return whether a ServiceEntry still needs an entry that should be spare. `due` returns it later."""
        if not any((label,) in self._old_selectors.values() for label in self._lost_labels(key).items()):
            return False
        self._waiting.add(key)
        return True

    def due(self) -> list[str]:
        """Return the entries that had to wait since the last call."""
        waiting, self._waiting = self._waiting, set()
        return sorted(waiting)

    def closing_patch(self, key: str) -> dict[str, Any] | None:
        """Return the patch for `Writer.close_if_refused`, if a spare entry still has selecting labels."""
        lost = self._lost_labels(key)
        return {"metadata": {"labels": dict.fromkeys(lost)}} if lost and key not in self._waiting else None

    def _lost_labels(self, key: str) -> dict[str, str]:
        """Return the labels that an entry must still lose to be spare."""
        wanted, live = self._wanted.get(key), self._live.get(key)
        if not (isinstance(wanted, GeneratedWorkloadEntry) and wanted.pod and live) or wanted.pod.service:
            return {}
        return dict(label for label in live.labels if label not in wanted.labels)
