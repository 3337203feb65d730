"""The token and the TLS key of the mirrors, and the kubeconfigs that store them.

The key does not come from the mesh's CA, because that is istiod, which waits for the mirrors when it starts.
"""

import re
import secrets
from base64 import b64decode, b64encode
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from hashlib import sha256

import msgspec
from cryptography import x509

from peerd.identity.pem import PemError, new_key, read_key, spki, write_certificates, write_key
from peerd.identity.x509_builder import hash_for, utc
from peerd.model.mirror import IDENTITIES, LOCAL, WEIGHTED, WEIGHTS_MIRROR
from peerd.model.record import Record

_DAY = 86_400
_LIFETIME = 3650 * _DAY  # long, because some istiods need a restart after a replacement
_RENEW_BEFORE = 365 * _DAY

WAKE = "peerd-wake"
"""The name of a mirror that is always empty."""
IDENTITY_MIRROR = "peerd-identities"
"""The name of the mirror that has the identities of all peers, and no endpoint."""
LOCAL_MIRROR = "peerd-local"
"""The name of the mirror that leads to our own gateway."""
_OWN_NAMES = {IDENTITIES: IDENTITY_MIRROR, LOCAL: LOCAL_MIRROR, WEIGHTED: WEIGHTS_MIRROR}
OWN_MIRRORS = frozenset(_OWN_NAMES.values())
"""The mirrors with objects that stand for no peer."""


def _short_hash(text: str) -> str:
    """Return the first six hex digits of the SHA-256 of *text*."""
    return sha256(text.encode()).hexdigest()[:6]


def mirror_name(cluster: str) -> str:
    """Return the name of a cluster's mirror, for URLs and as a key of the Secret.

    It is the cluster's name. One that is no valid key, or looks like a name of peerd's own, gets a hash.
    """
    if cluster in _OWN_NAMES:
        return _OWN_NAMES[cluster]
    is_key = re.fullmatch(r"\w[-.\w]{0,199}", cluster, re.ASCII)
    if is_key and cluster not in OWN_MIRRORS and not re.search(rf"^{WAKE}|-peerd-[0-9a-f]+$", cluster):
        return cluster
    plain = re.sub(r"[^A-Za-z0-9]", "-", cluster[-40:])
    return f"cluster-{plain}-peerd-{sha256(cluster.encode()).hexdigest()[:20]}"


@dataclass(frozen=True)
class MirrorCredentials:
    """The bearer token that istiod sends, and the TLS certificate and key of the replicas at `url`.

    `request` is the value that the annotation for replacing credentials had when these were made.
    """

    url: str
    request: str
    certificate: bytes
    key: bytes = field(repr=False)
    token: str = field(repr=False)

    @cached_property
    def name(self) -> str:
        """A short hash of the token, which identifies these credentials without revealing them."""
        return _short_hash(self.token)

    @property
    def domain(self) -> str:
        """The DNS domain of the certificate. By SNI, it tells old and new credentials apart."""
        return _domain(self.token)

    @cached_property
    def renew_at(self) -> float:
        """The Unix time from which the credentials must be rotated: a year before they expire."""
        certificate = x509.load_pem_x509_certificate(self.certificate)
        return certificate.not_valid_after_utc.timestamp() - _RENEW_BEFORE


def _domain(token: str) -> str:
    """Return the DNS domain of the certificate that belongs to *token*."""
    return f"{_short_hash(token)}.mirrors.peerd.invalid"


def new_credentials(url: str, request: str, now: float) -> MirrorCredentials:
    """Generate a random token, a key and a self-signed certificate for the mirrors at *url*."""
    token, key = secrets.token_urlsafe(32), new_key()
    subject = x509.Name.from_rfc4514_string("CN=peerd mirrors")
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(utc(now - _DAY))
        .not_valid_after(utc(now + _LIFETIME))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(f"*.{_domain(token)}")]), critical=False)
        .sign(key, hash_for(key))
    )
    return MirrorCredentials(url, request, write_certificates(certificate), write_key(key), token)


class SecretEntry(Record, frozen=True):
    """One kubeconfig in the Secret: istiod knows the mirror `name` under the cluster id `id`."""

    id: str
    name: str
    credentials: MirrorCredentials

    @property
    def reader_key(self) -> str:
        """The key under which the istiods that read this entry are counted.

        It names the credentials too, so an id that returns with new ones starts without readers.
        """
        return f"{self.id}/{self.credentials.name}"


def kubeconfig(entry: SecretEntry) -> bytes:
    """Return the kubeconfig, as JSON, through which istiod reads the mirror of *entry*.

    A change of this text makes all stored entries count as damaged.

    Without a context, client-go takes the cluster and the user that have no name, but `istioctl analyze`
    skips the file. It would otherwise dial the mirror from the user's machine.
    """
    credentials = entry.credentials
    cluster = {
        "server": f"{credentials.url}/{entry.name}/{entry.id}",
        # A name of its own gives each mirror a connection of its own, which can move to another replica.
        "tls-server-name": f"{_short_hash(entry.id)}.{credentials.domain}",
        "certificate-authority-data": b64encode(credentials.certificate).decode(),
    }
    own = {"serverKey": credentials.key.decode(), "request": credentials.request}
    return msgspec.json.encode(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "", "cluster": cluster}],
            "users": [{"name": "", "user": {"token": credentials.token}}],
            "extensions": [{"name": "peerd", "extension": own}],
        }
    )


def read_entry(key: str, text: bytes) -> SecretEntry | None:
    """Parse the kubeconfig under a *key* of the Secret. Return None unless peerd wrote exactly this text."""
    try:
        tree = msgspec.json.decode(text)
        cluster, own = tree["clusters"][0]["cluster"], tree["extensions"][0]["extension"]
        url, name, _ = cluster["server"].rsplit("/", 2)
        certificate = b64decode(cluster["certificate-authority-data"])
        token = tree["users"][0]["user"]["token"]
        credentials = MirrorCredentials(
            url, str(own["request"]), certificate, own["serverKey"].encode(), token
        )
        entry = SecretEntry(key, name, _checked(credentials))
    except msgspec.DecodeError, LookupError, TypeError, AttributeError, ValueError, PemError:
        return None
    return entry if kubeconfig(entry) == text else None


@lru_cache(maxsize=8)  # all entries have the same few
def _checked(credentials: MirrorCredentials) -> MirrorCredentials:
    """Return *credentials* if certificate, key and token match. Otherwise raise ValueError or PemError."""
    certificate = x509.load_pem_x509_certificate(credentials.certificate)
    is_pair = spki(certificate) == spki(read_key(credentials.key))
    if not is_pair or credentials.domain.encode() not in certificate.tbs_certificate_bytes:
        raise ValueError("the parts do not belong together")
    return credentials
