"""What a cluster announces about its roots (decision D52).

The cluster lists its trusted roots, each with the time when the trust began. It also names the root that its
own CA chains to.
"""

from collections.abc import Iterable, Mapping

from cryptography import x509

from peerd.identity.ca_bundle import issued
from peerd.identity.pem import name_of, read_certificates
from peerd.limits import PEER_METADATA_CHARACTERS, TOLD_ROOTS, hit
from peerd.model.federation import Root, Trust
from peerd.transport.tls import public_key_sha256


def trusted_roots(
    trust_domain: str, own: Iterable[x509.Certificate], others: Mapping[str, bytes]
) -> list[tuple[str, x509.Certificate]]:
    """Return each trusted root with its trust domain. *others* maps trust domains to roots as PEM."""
    roots = [(trust_domain, root) for root in own]
    for domain, content in others.items():
        roots += [(domain, root) for root in read_certificates(content) if domain != trust_domain]
    return roots


class TrustHistory:
    """Remembers when the roots and the issuer last changed.

    A workload gets the roots together with its certificate. So until that certificate expires, the workload
    may lack a new root, and may still present a certificate from the old issuer. For roots and issuers that
    are older than this process, peerd uses the time when the CA's files last changed. peerd does not know
    about earlier changes.
    """

    def __init__(self) -> None:
        self._since: dict[tuple[str, str], float] = {}  # by the root's trust domain and public key hash
        self._issuer = ""
        self._issuer_since = 0.0

    def look(
        self,
        chain: tuple[x509.Certificate, ...],
        roots: Iterable[tuple[str, x509.Certificate]],
        *,
        changed: float,
        now: float,
        lifetime: float,
        behind: bool = False,
    ) -> Trust:
        """Return the present state.

        Args:
            chain: the CAs of this cluster, the issuing one first.
            roots: the trusted roots, each with its trust domain; our own domain comes first.
            changed: when the files of the CA last changed, or 0 if that is unknown.
            now: the current time. All times are in Unix seconds.
            lifetime: the longest time that workloads use a certificate, in seconds.
            behind: whether ConfigMaps in the cluster still hold outdated roots.
        """
        by_key = {(domain, public_key_sha256(root)): root for domain, root in roots}
        first = min(changed or now, now)
        before = now if self._since else first
        self._since = {key: self._since.get(key, before) for key in by_key}
        above = next((key for (_, key), root in by_key.items() if chain and issued(root, chain[-1])), "")
        if above != self._issuer:
            self._issuer, self._issuer_since = above, now if self._issuer else first
        if len(by_key) > TOLD_ROOTS.value:
            hit(TOLD_ROOTS)
        announced = list(by_key.items())[: TOLD_ROOTS.value]
        return Trust(
            roots=tuple(
                Root(
                    key,
                    name_of(root)[: PEER_METADATA_CHARACTERS.value],
                    float(int(root.not_valid_after_utc.timestamp())),
                    domain,
                    float(int(self._since[domain, key])),
                )
                for (domain, key), root in announced
            ),
            issuer=above,
            issuer_since=float(int(self._issuer_since)),
            lifetime=lifetime,
            behind=behind,
        )
