"""Which generated ServiceEntries may record the address of a host.

Any user can copy such an entry, with all its labels and annotations. Only its namespace cannot be forged.
"""

from collections.abc import Iterable

from peerd.derive.names import clusterset
from peerd.model.federation import DEFAULT_DOMAIN
from peerd.model.generated import Generated, GeneratedServiceEntry


class HostOwners:
    """Learns the namespace of each host from the entries that derivation asks for."""

    def __init__(self, system_namespace: str) -> None:
        self._system_namespace = system_namespace
        self._hosts: dict[str, tuple[str, ...]] = {}  # by entry
        self._namespaces: dict[str, dict[str, str]] = {}  # by host, then by entry

    def update(self, generated: Iterable[tuple[str, Generated | None]]) -> set[str]:
        """Return the hosts whose owner may have changed."""
        changed: set[str] = set()
        for key, entry in generated:
            before = self._hosts.pop(key, ())
            for host in before:
                del self._namespaces[host][key]
                if not self._namespaces[host]:
                    del self._namespaces[host]
            if isinstance(entry, GeneratedServiceEntry):
                self._hosts[key] = entry.hosts
                for host in entry.hosts:
                    self._namespaces.setdefault(host, {})[key] = entry.service.partition("/")[0]
            changed |= set(before) ^ set(self._hosts.get(key, ()))
        return changed

    def may_record(self, namespace: str, host: str) -> bool:
        if namespace == self._system_namespace:
            return True
        if host in self._namespaces:
            return namespace in self._namespaces[host].values()
        # These names show their owner. So after a start, they have their addresses in the first derivation.
        return host.endswith((f".{namespace}.{DEFAULT_DOMAIN}", f".{namespace}.{clusterset.DOMAIN}"))
