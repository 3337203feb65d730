"""Issue service account tokens without an API server, for `peerd certs token` and the demo."""

from dataclasses import dataclass, field
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ec

from peerd.identity import ca_create, pem
from peerd.identity.ca_bundle import BundleError
from peerd.identity.jwt import sign, write_jwks

ISSUER = "https://tokens.peerd.local"
ISSUER_FILES = ("token-key.pem", "jwks.json")
TTL = 43_200  # seconds; the token lifetime that the ztunnel chart requests


@dataclass(frozen=True, slots=True)
class TokenIssuer:
    """The key that signs tokens."""

    key: ec.EllipticCurvePrivateKey = field(repr=False)

    @property
    def jwks(self) -> bytes:
        return write_jwks(self.key.public_key())


def make_issuer() -> TokenIssuer:
    return TokenIssuer(ec.generate_private_key(ec.SECP256R1()))


def issuer_files(issuer: TokenIssuer) -> dict[str, bytes]:
    return dict(zip(ISSUER_FILES, (pem.write_key(issuer.key), issuer.jwks), strict=True))


def load_issuer(directory: Path) -> TokenIssuer:
    """Read the files that `issuer_files` returned. Raises BundleError with the file's name."""
    path = directory / ISSUER_FILES[0]
    key = ca_create.read_key_file(path, "`peerd certs token-issuer` makes it")
    if not isinstance(key, ec.EllipticCurvePrivateKey) or key.curve.name != ec.SECP256R1.name:
        raise BundleError(f"{path}: is not a P-256 key; tokens are signed with ES256")
    return TokenIssuer(key)


def service_account_token(
    issuer: TokenIssuer,
    namespace: str,
    service_account: str,
    now: float,
    *,
    pod_name: str = "",
    pod_uid: str = "",
    ttl: int = TTL,
) -> str:
    """Return a token for an account, bound to a Pod if *pod_name* is given. *now* is in Unix seconds."""
    kubernetes: dict[str, object] = {
        "namespace": namespace,
        "serviceaccount": {"name": service_account, "uid": ""},
    }
    if pod_name:
        kubernetes["pod"] = {"name": pod_name, "uid": pod_uid}
    return sign(
        {
            "iss": ISSUER,
            "aud": ["istio-ca"],
            "sub": f"system:serviceaccount:{namespace}:{service_account}",
            "iat": int(now),
            "nbf": int(now),
            "exp": int(now) + ttl,
            "kubernetes.io": kubernetes,
        },
        issuer.key,
    )
