"""The operator's list of trust domains and their roots (decision D63).

Each entry is a ConfigMap, so that the API server records when it was made. All replicas then agree, also
after a restart, on which certificates were issued before.
"""

import dataclasses
import datetime as dt
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from hashlib import sha256

from cryptography import x509

from peerd.identity.ca_checks import ca_fault
from peerd.identity.pem import PemError, read_certificates, write_certificates
from peerd.limits import TRUSTED_DOMAINS, hit
from peerd.model import forms
from peerd.model.changes import Change, ObjectChange
from peerd.model.diagnostic import Diagnostic
from peerd.model.keys import DOMAIN_LABEL, DOMAINS_HASH
from peerd.model.kube.core import ConfigMap
from peerd.model.kube.meta import ObjectMeta
from peerd.model.problems.identity import IdentityProblem
from peerd.model.trust_domains import NAME_KEY, ROOTS_KEY
from peerd.transport.tls import TlsMaterial, TlsSource, public_key_sha256


@dataclass(frozen=True, slots=True)
class Entry:
    """A trust domain under one root. Without `root`, it is under this cluster's own roots."""

    name: str
    root: x509.Certificate | None
    since: float  # Unix seconds; 0 if the source does not say
    source: str  # the ConfigMap, as diagnostics name it

    @property
    def key_sha256(self) -> str:
        return "" if self.root is None else public_key_sha256(self.root)


class TrustedDomains:
    """Follows the list. Pass `apply` the same object changes that derivation receives.

    `entries` has the oldest first, and is the same object until something changes. A ConfigMap with a mistake
    adds nothing.
    """

    def __init__(self, system_namespace: str) -> None:
        self._namespace = system_namespace
        self._read: dict[str, tuple[Entry, ...] | Diagnostic] = {}
        self.entries: tuple[Entry, ...] = ()
        self.diagnostics: tuple[Diagnostic, ...] = ()

    def names(self) -> set[str]:
        return {each.name for each in self.entries}

    def apply(self, changes: Iterable[Change]) -> None:
        before = dict(self._read)
        for change in changes:
            if not isinstance(change, ObjectChange) or change.kind != "ConfigMap":
                continue
            if change.key.namespace != self._namespace:
                continue
            value = change.object
            if isinstance(value, ConfigMap) and value.metadata.labels.get(DOMAIN_LABEL) == "true":
                self._read[change.key.name] = _read(value)
            else:
                self._read.pop(change.key.name, None)
        if self._read != before:
            self._merge()

    def _merge(self) -> None:
        problems = [each for each in self._read.values() if isinstance(each, Diagnostic)]
        read = [entry for each in self._read.values() if not isinstance(each, Diagnostic) for entry in each]
        # An entry that moves to another ConfigMap without a gap keeps its age.
        known = {(each.name, each.root): each.since for each in self.entries}
        merged: dict[tuple[str, x509.Certificate | None], Entry] = {}
        for entry in sorted(read, key=lambda each: (each.since, each.source)):
            key = entry.name, entry.root
            merged.setdefault(
                key, dataclasses.replace(entry, since=min(entry.since, known.get(key, entry.since)))
            )
        entries, most = tuple(merged.values()), TRUSTED_DOMAINS.value
        for source in dict.fromkeys(each.source for each in entries[most:]):
            hit(TRUSTED_DOMAINS)
            problems.append(IdentityProblem.TooManyTrustDomains(source, f"data.{NAME_KEY}", most))
        self.entries, self.diagnostics = entries[:most], tuple(sorted(problems))


def _read(config_map: ConfigMap) -> tuple[Entry, ...] | Diagnostic:
    source, data = f"ConfigMap/{config_map.key}", config_map.data
    if unknown := sorted(data.keys() - {NAME_KEY, ROOTS_KEY}):
        return IdentityProblem.TrustDomainKeyUnknown(source, f"data.{unknown[0]}")
    name = data.get(NAME_KEY, "").strip()
    if not forms.fits(forms.TRUST_DOMAIN, name):
        return IdentityProblem.TrustDomainInvalid(
            source, f"data.{NAME_KEY}", name[:80], forms.TRUST_DOMAIN.fix
        )
    since = created(config_map.metadata)
    if ROOTS_KEY not in data:
        return (Entry(name, None, since, source),)
    try:
        roots = read_certificates(data[ROOTS_KEY].encode(errors="replace"))
        fault = next(filter(None, (ca_fault(root, 0) for root in roots)), "") if roots else "is empty"
    except PemError as error:
        fault = str(error)
    if fault:
        return IdentityProblem.TrustedRootsInvalid(source, f"data.{ROOTS_KEY}", fault, name)
    return tuple(Entry(name, root, since, source) for root in roots)


def created(metadata: ObjectMeta) -> float:
    """Return when an object was made, in Unix seconds; 0 if that is unknown."""
    try:
        return dt.datetime.fromisoformat(metadata.creation_timestamp).timestamp()
    except ValueError:
        return 0.0


def approved_roots(entries: Iterable[Entry]) -> dict[str, bytes]:
    """Return the roots that the entries bring along, as PEM by trust domain."""
    roots: dict[str, bytes] = {}
    for each in entries:
        if each.root is not None:
            roots[each.name] = roots.get(each.name, b"") + write_certificates(each.root)
    return roots


def under_own_roots(entries: Iterable[Entry]) -> tuple[str, ...]:
    return tuple(sorted(each.name for each in entries if each.root is None))


def pod_labels(entries: Iterable[Entry]) -> dict[str, str]:
    """Return the labels by which the Pods of a gateway show that they were started with *entries*."""
    text = " ".join(sorted(f"{each.name}={each.key_sha256}" for each in entries))
    return {DOMAINS_HASH: sha256(text.encode()).hexdigest()[:16]} if text else {}


def joined(*roots: Mapping[str, bytes]) -> dict[str, bytes]:
    """Merge maps from trust domains to PEM."""
    names = dict.fromkeys(name for each in roots for name in each)
    return {name: b"".join(each.get(name, b"") for each in roots) for name in names}


class ListedTls:
    """A TlsSource that accepts what *source* accepts, and each listed trust domain under its roots."""

    def __init__(self, source: TlsSource, domains: TrustedDomains) -> None:
        self._source = source
        self._domains = domains
        self._last: tuple[TlsMaterial, tuple[Entry, ...], TlsMaterial] | None = None

    def current(self) -> TlsMaterial:
        material, entries = self._source.current(), self._domains.entries
        if self._last is None or self._last[0] is not material or self._last[1] is not entries:
            shared = dict.fromkeys(under_own_roots(entries), material.roots)
            roots = joined(material.roots_by_trust_domain, shared, approved_roots(entries))
            self._last = material, entries, dataclasses.replace(material, roots_by_trust_domain=roots)
        return self._last[2]
