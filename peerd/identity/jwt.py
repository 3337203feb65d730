"""JSON Web Tokens of service accounts, and the JSON Web Key Sets (JWKS) with their public keys.

PyJWT parses tokens and checks their signatures. identity/tokens.py checks the claims, with peerd's own clock.
"""

import json
import re
from hashlib import sha256
from typing import Any

import msgspec
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt import InvalidAlgorithmError, InvalidSignatureError, Key, PyJWS, PyJWTError
from jwt.algorithms import ECAlgorithm
from jwt.utils import base64url_decode, from_base64url_uint

from peerd.identity.pem import MIN_RSA_BITS
from peerd.model.json_depth import is_too_deep

PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey
Keys = dict[str, PublicKey]

_JWS = PyJWS(algorithms=["RS256", "ES256"])
_ALPHABET = re.compile(r"[\w=.-]*", re.ASCII)


class JwtError(ValueError):
    """A token or key set is invalid."""


def verify(token: str, keys: Keys) -> dict[str, Any]:
    """Return the claims of *token* after checking its signature.

    The token's key id selects one of *keys*. If the token has no key id, every key is tried.

    Raises JwtError: not a token, an unsupported algorithm, an unknown key, or a wrong signature.
    """
    if not _ALPHABET.fullmatch(token):
        raise JwtError("is not a JSON Web Token: it has characters outside of base64url")
    if any(map(_is_too_deep, token.split(".", 2)[:2])):
        raise JwtError("is not a JSON Web Token: its JSON is nested too deeply")
    try:
        header = _JWS.get_unverified_header(token)
        kid = header.get("kid")
        if kid and kid not in keys:
            raise JwtError(f"is signed with key {kid!r}, which is not known here")
        for key in [keys[kid]] if kid else keys.values():
            # The key decides the algorithm, never the token.
            bound = Key.load(key, "RS256" if isinstance(key, rsa.RSAPublicKey) else "ES256")
            try:
                return msgspec.json.decode(_JWS.decode(token, bound), type=dict[str, Any])
            except InvalidAlgorithmError, InvalidSignatureError:
                continue
    except (PyJWTError, msgspec.MsgspecError, UnicodeError) as error:
        raise JwtError(f"is not a JSON Web Token: {error}") from error
    raise JwtError(f"has a wrong signature (algorithm {header.get('alg')!r})")


def _is_too_deep(part: str) -> bool:
    """Measure the depth of a token's part. Where a parser gives up depends on the version of Python."""
    try:
        return is_too_deep(base64url_decode(part))
    except ValueError:
        return False  # PyJWT says what is wrong


def sign(claims: dict[str, Any], key: ec.EllipticCurvePrivateKey) -> str:
    """Return an ES256 token. *key* must be on P-256."""
    payload = json.dumps(claims, separators=(",", ":")).encode()
    return _JWS.encode(payload, Key.load(key, "ES256"), headers={"kid": key_id(key.public_key())})


def read_jwks(content: bytes) -> Keys:
    """Return the RSA and P-256 signature keys of a JWKS document, by key id. Other keys are ignored.

    Raises JwtError: *content* is not a JWKS, or none of its keys can verify RS256 or ES256.
    """
    try:
        document = json.loads(content)
        entries = document["keys"]
    except (ValueError, KeyError, TypeError) as error:
        raise JwtError("is not a JSON Web Key Set (an object with `keys`)") from error
    keys: Keys = {}
    for entry in entries if isinstance(entries, list) else ():
        key = _public_key(entry) if isinstance(entry, dict) else None
        if key is not None:
            keys[str(entry.get("kid") or key_id(key))] = key
    if not keys:
        raise JwtError("holds no RSA or P-256 key for signatures")
    return keys


def write_jwks(key: ec.EllipticCurvePublicKey) -> bytes:
    entry = ECAlgorithm.to_jwk(key, as_dict=True) | {"use": "sig", "alg": "ES256", "kid": key_id(key)}
    return json.dumps({"keys": [entry]}, indent=2).encode("ascii") + b"\n"


def key_id(key: PublicKey) -> str:
    numbers = key.public_numbers()
    return sha256(repr(numbers).encode("ascii")).hexdigest()[:16]


def _public_key(entry: dict[str, Any]) -> PublicKey | None:
    # PyJWK is not used: it refuses a coordinate without its leading zeros, which some issuers write.
    if entry.get("use", "sig") != "sig":
        return None
    try:
        if entry.get("kty") == "RSA":
            key = rsa.RSAPublicNumbers(_number(entry, "e"), _number(entry, "n")).public_key()
            return key if key.key_size >= MIN_RSA_BITS else None
        if entry.get("kty") == "EC" and entry.get("crv") == "P-256":
            return ec.EllipticCurvePublicNumbers(
                _number(entry, "x"), _number(entry, "y"), ec.SECP256R1()
            ).public_key()
    except (KeyError, ValueError, TypeError) as error:
        raise JwtError(f"holds a {entry.get('kty')} key that cannot be read: {error}") from error
    return None


def _number(entry: dict[str, Any], field: str) -> int:
    return from_base64url_uint(str(entry[field]))
