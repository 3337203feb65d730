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
from peerd.model.mirror import IDENTITIES
from peerd.model.record import Record

_DAY = 86_400
_LIFETIME = 3650 * _DAY  # long, because some istiods need a restart after a replacement
_RENEW_BEFORE = 365 * _DAY

WAKE = "peerd-wake"
"""The name of a mirror that is always empty."""
IDENTITY_MIRROR = "peerd-identities"
"""The name of the mirror that has the identities of all peers, and no endpoint."""


def _short_hash(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:6]


def mirror_name(cluster: str) -> str:
    """Return the cluster's name, changed only if it cannot be a key of the Secret or looks like our own."""
    if cluster == IDENTITIES:
        return IDENTITY_MIRROR
    is_key = re.fullmatch(r"\w[-.\w]{0,199}", cluster, re.ASCII)
    if is_key and not re.search(rf"^{WAKE}|^{IDENTITY_MIRROR}$|-peerd-[0-9a-f]+$", cluster):
        return cluster
    plain = re.sub(r"[^A-Za-z0-9]", "-", cluster[-40:])
    return f"cluster-{plain}-peerd-{sha256(cluster.encode()).hexdigest()[:20]}"


@dataclass(frozen=True)
class Credentials:
    """What istiod and the replicas at `url` show each other. `request` is what asked for these ones."""

    url: str
    request: str
    certificate: bytes
    key: bytes = field(repr=False)
    token: str = field(repr=False)

    @cached_property
    def name(self) -> str:
        return _short_hash(self.token)

    @property
    def domain(self) -> str:
        """The server name tells which certificate to show, while old and new ones are in use."""
        return _domain(self.token)

    @cached_property
    def renew_at(self) -> float:
        certificate = x509.load_pem_x509_certificate(self.certificate)
        return certificate.not_valid_after_utc.timestamp() - _RENEW_BEFORE


def _domain(token: str) -> str:
    return f"{_short_hash(token)}.mirrors.peerd.invalid"


def new_credentials(url: str, request: str, now: float) -> Credentials:
    token, key = secrets.token_urlsafe(32), new_key()
    subject = x509.Name.from_rfc4514_string("CN=peerd mirrors")
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(utc(now - _DAY))
        .not_valid_after(utc(now + _LIFETIME))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(f"*.{_domain(token)}")]), critical=False)
        .sign(key, hash_for(key))
    )
    return Credentials(url, request, write_certificates(certificate), write_key(key), token)


class Entry(Record, frozen=True):
    """One key of the Secret: istiod knows the mirror `name` as the cluster `id`."""

    id: str
    name: str
    credentials: Credentials

    @property
    def seat(self) -> str:
        """What readers are counted by. An id that returns with other credentials starts without readers."""
        return f"{self.id}/{self.credentials.name}"


def kubeconfig(entry: Entry) -> bytes:
    """Return the entry as it is stored. A change of this text makes all stored entries count as damaged.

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


def read_entry(key: str, text: bytes) -> Entry | None:
    """Return None unless `kubeconfig` has written *text* for this key."""
    try:
        tree = msgspec.json.decode(text)
        cluster, own = tree["clusters"][0]["cluster"], tree["extensions"][0]["extension"]
        url, name, _ = cluster["server"].rsplit("/", 2)
        certificate = b64decode(cluster["certificate-authority-data"])
        token = tree["users"][0]["user"]["token"]
        credentials = Credentials(url, str(own["request"]), certificate, own["serverKey"].encode(), token)
        entry = Entry(key, name, _checked(credentials))
    except (msgspec.DecodeError, LookupError, TypeError, AttributeError, ValueError, PemError):
        return None
    return entry if kubeconfig(entry) == text else None


@lru_cache(maxsize=8)  # all entries have the same few
def _checked(credentials: Credentials) -> Credentials:
    """Raises ValueError or PemError unless the certificate belongs to the key and the token."""
    certificate = x509.load_pem_x509_certificate(credentials.certificate)
    is_pair = spki(certificate) == spki(read_key(credentials.key))
    if not is_pair or credentials.domain.encode() not in certificate.tbs_certificate_bytes:
        raise ValueError("the parts do not belong together")
    return credentials
