"""Adds trust domains and roots to a cluster's list, so that clusters can be linked (decision D63)."""

import re
from collections.abc import Collection
from hashlib import sha256

from cryptography import x509

from peerd.identity.pem import PemError, read_certificates, write_certificates
from peerd.kube.resources import CONFIG_MAP
from peerd.model import forms
from peerd.model.keys import DOMAIN_LABEL
from peerd.model.record import Record
from peerd.model.trust_domains import NAME_KEY, ROOTS_KEY
from peerd.operate.apply import apply
from peerd.operate.card import Card
from peerd.operate.errors import NotDoneError
from peerd.operate.links import Side
from peerd.operate.overview import Overview
from peerd.operate.plan.steps import Step, Write
from peerd.operate.trees import Tree
from peerd.transport.tls import public_key_sha256


class Consent(Record, frozen=True):
    """What the operator allows: to list trust domains under our own roots, and to trust these other roots."""

    domains: bool = False
    roots: frozenset[str] = frozenset()


class Stranger(Record, frozen=True):
    """The cluster to be trusted. `roots` are the SHA-256 of its roots' keys, and `pem` has those roots."""

    cluster: str
    trust_domain: str
    roots: tuple[str, ...]
    pem: str

    def certificates(self) -> dict[str, x509.Certificate]:
        """Return the roots by SHA-256. It is computed here, so a card cannot pass one root for another."""
        try:
            return {public_key_sha256(each): each for each in read_certificates(self.pem.encode())}
        except PemError as error:
            raise NotDoneError(
                f'the card of cluster "{self.cluster}": certificates.rootsPem: {error}; make it again'
            ) from error


def of_card(card: Card) -> Stranger:
    return Stranger(card.cluster, card.trust_domain, card.certificates.roots, card.certificates.roots_pem)


def of_overview(overview: Overview) -> Stranger:
    domain = overview.trust_domain
    return Stranger(overview.cluster, domain, overview.roots_of(domain), overview.certificates.roots_pem)


class Addition(Record, frozen=True):
    """A new entry of the list in `side`. `root` is the SHA-256 of an approved root, or empty."""

    side: Side
    trust_domain: str
    root: str
    manifest: Tree

    @property
    def write(self) -> Write:
        return Write(self.side.cluster, "apply", CONFIG_MAP, self.manifest)


def plan_trust(side: Side, other: Stranger, consent: Consent) -> tuple[Addition, ...]:
    """Return what *side* must list to trust *other*; raises NotDoneError if that needs more consent."""
    here, domain = side.overview, other.trust_domain
    own = set(here.roots_of(here.trust_domain))
    listed = {each.root for each in here.trusted_domains if each.name == domain}
    wanted: dict[str, x509.Certificate | None] = {}
    if consent.roots and not here.ca_address:  # only peerd's own CA gives ztunnels an approved root
        approved = consent.roots - listed - own
        wanted |= {key: root for key, root in other.certificates().items() if key in approved}
    shares_root = not own.isdisjoint(other.roots)
    if consent.domains and shares_root and domain != here.trust_domain and "" not in listed:
        wanted[""] = None
    if not wanted and here.trusted_roots(domain).isdisjoint(other.roots):
        raise NotDoneError(_what_is_missing(side, other, shares_root=shares_root))
    if wanted and not forms.fits(forms.TRUST_DOMAIN, domain):
        raise NotDoneError(f'the card of cluster "{other.cluster}": {domain!r} is not a trust domain')
    return tuple(
        Addition(side, domain, key, _manifest(here.system_namespace, domain, root))
        for key, root in wanted.items()
    )


def _what_is_missing(side: Side, other: Stranger, *, shares_root: bool) -> str:
    if shares_root:
        return (
            f'cluster "{other.cluster}" has the trust domain {other.trust_domain}, which cluster'
            f' "{side.name}" does not list; add --add-trust-domains'
            " (docs/optional/trust-domains.md says what that changes)"
        )
    problem = f'cluster "{side.name}" does not trust the root of cluster "{other.cluster}"'
    if address := side.overview.ca_address:
        return (
            f"{problem}; add it to the roots that the CA at {address} distributes. --approve-root cannot"
            " do that, because it needs peerd's own CA"
        )
    fix = (
        "give both clusters CAs that are signed by the same root (`peerd certs cluster`),"
        " or add the other cluster's root (`peerd certs rotate`)"
    )
    if keys := other.certificates():
        options = " ".join(f"--approve-root {key}" for key in keys)
        fix += (
            f". Or compare the root's SHA-256 with its owner's, and add {options}. That root can then sign"
            f' any identity that the ztunnels of "{side.name}" accept, also those of "{side.name}" itself'
        )
    return f"{problem}; {fix}"


def check_consent(consent: Consent, others: Collection[Stranger]) -> None:
    """Check the roots of `--approve-root`.

    Raises NotDoneError if an approved root belongs to none of *others*.
    """
    known = {key for each in others for key in each.certificates()} if consent.roots else set()
    if unknown := sorted(consent.roots - known):
        raise NotDoneError(
            f"--approve-root {unknown[0]}: no cluster or card has this root; ask its owner for the"
            " SHA-256 and the card again"
        )


def _manifest(namespace: str, domain: str, root: x509.Certificate | None) -> Tree:
    data = {NAME_KEY: domain} | ({} if root is None else {ROOTS_KEY: write_certificates(root).decode()})
    plain = re.sub(r"[^a-z0-9]+", "-", domain.lower())[:100]
    name = f"trust-{plain}-{sha256(str(data).encode()).hexdigest()[:8]}"
    metadata = {"name": name, "namespace": namespace, "labels": {DOMAIN_LABEL: "true"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "immutable": True, "data": data}


async def plan_addition(addition: Addition) -> list[Step]:
    side, metadata = addition.side, addition.manifest["metadata"]
    outcome = await apply(side.cluster, CONFIG_MAP, addition.manifest, dry_run=True)
    under = f" under the root {addition.root}" if addition.root else ""
    title = (
        f'Trust domain {addition.trust_domain}{under} listed in cluster "{side.name}"'
        f" (ConfigMap {metadata['namespace']}/{metadata['name']})"
        "\n  `peerd check` lists the policies whose meaning this changes"
    )
    if address := side.overview.ca_address:
        title += f'\n  the CA at {address} adds no placeholders, so "{side.name}" cannot call Pods there'
    return (
        []
        if outcome.owner
        else [Step(title if outcome.created else "", [addition.write], side.cluster.context)]
    )
