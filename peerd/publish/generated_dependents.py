"""Finds the local Services that depend on generated objects, so that their status can show a failed write."""

from collections.abc import Collection, Container, Mapping

from peerd.derive.names.generated_names import private_selector
from peerd.model.generated import Generated, GeneratedServiceEntry, GeneratedWorkloadEntry
from peerd.publish.generated_facts import Facts
from peerd.publish.generated_manifests import ref_of


class Dependents:
    """Reads the tables of `GeneratedObjects`. Only peers serve the *remote_names*."""

    def __init__(
        self,
        wanted: Mapping[str, Generated],
        live: Mapping[str, Facts],
        synthetic: Mapping[str, GeneratedServiceEntry],
        remote_names: Container[str],
    ) -> None:
        self._wanted, self._live, self._synthetic, self._remote_names = wanted, live, synthetic, remote_names

    def weighted_service(self, key: str) -> str:
        """Return the Service in which a wanted entry gives a local Pod its weight, or ""."""
        entry = self._wanted.get(key)
        return entry.pod.service if isinstance(entry, GeneratedWorkloadEntry) and entry.pod else ""

    def local_services(self, keys: Collection[str]) -> dict[str, str]:
        """Return the local Services whose calls depend on objects of *keys*, each with one of these keys."""
        labelled: dict[tuple[str, tuple[str, str]], set[str]] = {}
        found, weighted = [], {}
        for key in keys:
            record = self._synthetic.get(key) or self._wanted.get(key) or self._live.get(key)
            if isinstance(record, GeneratedServiceEntry):
                found.append((record, key))
            elif service := self.weighted_service(key):
                weighted[service] = key
            elif isinstance(record, GeneratedWorkloadEntry | Facts):
                for label in record.labels:
                    labelled.setdefault((ref_of(key).namespace, label), set()).add(key)
        for entry in self._synthetic.values() if labelled else ():
            # The second selector applies once we have no ready Pod.
            for selector in filter(None, (entry.selector, private_selector(entry.hosts[0]))):
                matches = (labelled.get((entry.namespace, label), set()) for label in selector)
                if selected := set.intersection(*matches):
                    found.append((entry, min(selected)))
        # The Service of a remote name may not exist in this cluster.
        return weighted | {
            entry.service: key for entry, key in reversed(found) if entry.name_key not in self._remote_names
        }
