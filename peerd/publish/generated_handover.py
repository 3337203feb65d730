"""Keeps the objects of a peerd without mirrors until mirrors carry their calls (`--mode=addon`).

The objects of a service go in this order, each step after the API server has reported the one before:

1. The endpoints of a peer, once istiod has taken its mirror and their replacements are written.
2. The entries that made callers accept the accounts of these endpoints.
3. The ServiceEntry of the ordinary name and the detour's Service, once they select no such entry.

An endpoint that nothing replaces waits for nothing: it is dead, or its name is closed.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping

from peerd.derive.names.generated_names import detour_name
from peerd.model.generated import (
    DETOUR_PREFIX,
    LOCAL_WEIGHT_PREFIX,
    SECOND_PREFIX,
    Generated,
    GeneratedWorkloadEntry,
)
from peerd.model.keys import AUTO_ALLOCATE, ENTRY_LABEL
from peerd.model.mirror import IDENTITIES, NO_PORT, Mirrored, MirrorKey, MirrorSlice
from peerd.model.private_networks import is_private_network
from peerd.publish.generated_facts import Facts

# How the keys and names of the objects begin.
_ENDPOINT = "WorkloadEntry/"
_OF_ENVOYS, _OF_SERVICE, _OF_ACCOUNT, _OF_POD = (
    "/autogen.",
    "/autogensvc.",
    "/autogenaccount.",
    "/autogenflat.",
)

_Subject = tuple[str, str, str]
"""What an entry stands for: the cluster, the namespace, and a Service's name or a Pod's address."""


class Handover:
    """Decides which objects are `held`, and must stay as they are. It only reads *wanted* and *live*."""

    def __init__(self, wanted: Mapping[str, Generated], live: Mapping[str, Facts]) -> None:
        self._wanted = wanted
        self._live = live
        self.untaken: frozenset[str] | None = None  # links; None in modes without mirrors
        self.held: set[str] = set()
        self._slices: dict[MirrorKey, MirrorSlice] = {}
        self._shown: Counter[_Subject] = Counter()

    def update(self, changes: Iterable[tuple[MirrorKey, Mirrored | None]]) -> None:
        for key, mirrored in changes:
            for subject in _shown_by(key, self._slices.pop(key, None)):
                self._shown[subject] -= 1
                if not self._shown[subject]:
                    del self._shown[subject]
            if isinstance(mirrored, MirrorSlice) and key[0] != IDENTITIES:
                self._slices[key] = mirrored
                self._shown.update(_shown_by(key, mirrored))

    def inherit(self, key: str) -> None:
        """Hold an object that another process wrote, if mirrors may replace it."""
        if f"/{SECOND_PREFIX}" in key or f"/{LOCAL_WEIGHT_PREFIX}" in key:
            return
        if self.untaken is not None and (key.startswith(_ENDPOINT) or self.only_selects(key)):
            self.held.add(key)

    def is_behind_link(self, key: str) -> bool:
        """Whether a peerd without mirrors wrote the entry. Ours has the same name, but needs the mirror."""
        live = self._live[key]
        return self.untaken is not None and bool(live.network) and not is_private_network(live.network)

    def only_selects(self, key: str) -> bool:
        """Whether the object defines no name, and only leads a mirrored Service to its endpoints."""
        return self.untaken is not None and (
            key.startswith("Service/") or (AUTO_ALLOCATE, "false") in self._live[key].labels
        )

    def is_harmless(self, key: str) -> bool:
        """Whether the object leads calls only where a mirror does."""
        if not key.startswith(_ENDPOINT):
            return self.only_selects(key)
        return _OF_ACCOUNT in key or self._is_shown(key)

    def release(self, unheard: frozenset[str], avoided: frozenset[str]) -> list[str]:
        """Return the objects that are no longer held. We may lack the imports of *unheard* links."""
        if not self.held:
            return []
        written: dict[_Subject, bool] = {}
        for key, entry in self._wanted.items():
            if isinstance(entry, GeneratedWorkloadEntry) and entry.gateway not in avoided:
                subject = _subject(key, entry)
                written[subject] = written.get(subject, True) and key in self._live
        old = {key: live for key, live in self._live.items() if key not in self._wanted}
        called = {_subject(key, live) for key, live in old.items() if _OF_SERVICE in key}
        labelled: defaultdict[tuple[str, tuple[str, str]], list[Facts]] = defaultdict(list)
        for key, live in self._live.items():
            for label in live.labels:
                labelled[key.split("/")[1], label].append(live)

        def stays(key: str) -> bool:
            live, (_, namespace, name) = self._live[key], key.split("/")
            if _OF_ACCOUNT in key:
                return _subject(key, live) in called
            if key.startswith(_ENDPOINT):
                return (key in old and live.gateway in unheard) or self._awaits_successor(key, written)
            return key in old and any(
                entry.gateway in unheard or (entry.cluster, namespace, name.rpartition(".")[2]) in self._shown
                for label in live.selector
                for entry in labelled[namespace, label]
            )

        released = sorted(key for key in self.held if key not in self._live or not stays(key))
        self.held.difference_update(released)
        return released

    def _awaits_successor(self, key: str, written: Mapping[_Subject, bool]) -> bool:
        live, wanted = self._live[key], self._wanted.get(key)
        is_untaken = live.gateway in (self.untaken or ())
        if isinstance(wanted, GeneratedWorkloadEntry) and not self.is_behind_link(key):
            # The entry of a Pod stays for global names, and loses the labels that our Services select.
            return is_untaken and self._is_shown(key) and not set(live.labels) <= set(wanted.labels)
        if _OF_ENVOYS in key and (subject := _subject(key, live)) in written:
            return is_untaken or not written[subject]
        return is_untaken and self._is_shown(key)

    def _is_shown(self, key: str) -> bool:
        live = self._live[key]
        cluster, namespace, name = _subject(key, live)
        return (cluster, namespace, name) in self._shown or (
            _OF_ENVOYS in key
            and any((cluster, namespace, detour_name(host)) in self._shown for _, host in live.labels)
        )


def _subject(key: str, entry: Facts | GeneratedWorkloadEntry) -> _Subject:
    """Return the cluster, the namespace, and the Pod or service that an entry stands for.

    The name of an entry behind a gateway ends in `.<service>.<hash>`.
    """
    _, namespace, name = key.split("/")
    if _OF_POD in key:
        return entry.cluster, namespace, entry.address
    detour, service = dict(entry.labels).get(ENTRY_LABEL, ""), name.rpartition(".")[0].rpartition(".")[2]
    return entry.cluster, namespace, detour if detour.startswith(DETOUR_PREFIX) else service


def _shown_by(key: MirrorKey, shown: MirrorSlice | None) -> Iterator[_Subject]:
    """Yield the Service and the addresses to which a slice leads any caller."""
    if shown is not None and shown.endpoints and (shown.for_ztunnels or shown.ports != NO_PORT):
        cluster, _, namespace, _ = key
        yield cluster, namespace, shown.service
        yield from ((cluster, namespace, endpoint.address) for endpoint in shown.endpoints)
