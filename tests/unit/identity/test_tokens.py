"""Service account tokens: each wrong claim is refused, and the file with keys can be replaced."""

import pytest

from peerd import limits
from peerd.identity import jwt, local_tokens
from peerd.identity.tokens import JwksVerifier, TokenRefusedError, VerifiedToken, read_claims
from tests.support.builders.cas import NOW, Turned

ISSUER = local_tokens.make_issuer()


@pytest.fixture
def jwks(tmp_path):
    path = tmp_path / "jwks.json"
    path.write_bytes(ISSUER.jwks)
    return path


def _replace(path, content):
    path.unlink()
    if content is not None:
        path.write_bytes(content)


def _claims(**changes):
    claims = {
        "iss": "https://issuer",
        "aud": ["istio-ca"],
        "sub": "system:serviceaccount:istio-system:ztunnel",
        "nbf": NOW,
        "exp": NOW + 600,
        "kubernetes.io": {
            "namespace": "istio-system",
            "serviceaccount": {"name": "ztunnel", "uid": "s"},
            "pod": {"name": "zt-1", "uid": "u-1"},
        },
    }
    claims.update(changes)
    return {name: value for name, value in claims.items() if value is not None}


async def test_a_projected_token_proves_account_and_pod(jwks):
    verifier = JwksVerifier(jwks, ("istio-ca",), Turned(), issuer=local_tokens.ISSUER)
    token = local_tokens.service_account_token(
        ISSUER, "istio-system", "ztunnel", NOW, pod_name="zt-1", pod_uid="u-1"
    )

    assert await verifier.verify(token) == VerifiedToken("istio-system", "ztunnel", "zt-1", "u-1")


@pytest.mark.parametrize(
    "claims",
    [
        _claims(),
        _claims(aud="istio-ca"),
        _claims(aud=["other", "istio-ca"]),
        _claims(nbf=None),
        _claims(nbf=NOW + 59),
    ],
)
def test_valid_claims_are_accepted(claims):
    read = read_claims(claims, frozenset({"istio-ca"}), "", NOW)

    assert read == VerifiedToken("istio-system", "ztunnel", "zt-1", "u-1")


@pytest.mark.parametrize(
    "changes",
    [
        {"kubernetes.io": None},
        {"kubernetes.io": {}},
        {
            "kubernetes.io": {
                "namespace": "istio-system",
                "serviceaccount": {"name": "ztunnel"},
                "pod": None,
            }
        },
        {"kubernetes.io": None, "iss": None},
    ],
)
def test_a_token_that_is_bound_to_no_pod(changes):
    read = read_claims(_claims(**changes), frozenset({"istio-ca"}), "", NOW)

    assert read == VerifiedToken("istio-system", "ztunnel")


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"iss": "https://other"}, "issued by 'https://other', expected 'https://issuer'"),
        ({"aud": None}, "meant for nobody, expected istio-ca"),
        ({"aud": "vault"}, "meant for vault"),
        ({"aud": [1, None]}, "cannot be used: .*aud"),
        ({"exp": None}, "never expires"),
        ({"exp": NOW}, "expired 0 s ago"),
        ({"exp": NOW - 3600}, "expired 3600 s ago"),
        ({"exp": "soon"}, "cannot be used: .*exp"),
        ({"exp": True}, "cannot be used: .*exp"),
        ({"aud": 5}, "cannot be used: .*aud"),
        ({"aud": {"istio-ca": 1}}, "cannot be used: .*aud"),
        ({"aud": [[1]]}, "cannot be used: .*aud"),
        ({"exp": 10**400}, "cannot be used: .*exp"),
        ({"exp": float("inf")}, "cannot be used: .*exp"),
        ({"nbf": NOW + 61}, "not valid for another 61 s"),
        ({"sub": None}, "not a service account"),
        ({"sub": "alice"}, "'alice' is not a service account"),
        ({"sub": "system:serviceaccount:x"}, "not a service account"),
        ({"sub": "system:node:a:b"}, "not a service account"),
        ({"sub": "system:serviceaccount:other:ztunnel"}, "contradicts its bound account"),
        ({"kubernetes.io": {"namespace": "istio-system"}}, "contradicts"),
    ],
)
def test_an_invalid_claim_is_named(changes, message):
    with pytest.raises(TokenRefusedError, match=message):
        read_claims(_claims(**changes), frozenset({"istio-ca"}), "https://issuer", NOW)


async def test_tokens_of_other_issuers_are_refused(jwks):
    verifier = JwksVerifier(jwks, ("istio-ca",), Turned())
    foreign = local_tokens.service_account_token(local_tokens.make_issuer(), "a", "b", NOW)

    with pytest.raises(TokenRefusedError, match="not known here"):
        await verifier.verify(foreign)
    with pytest.raises(TokenRefusedError, match="is not a JSON Web Token"):
        await verifier.verify("hello")
    before = limits.hits(limits.TOKEN_BYTES)
    with pytest.raises(TokenRefusedError, match="larger than 16384 bytes"):
        await verifier.verify("x" * (limits.TOKEN_BYTES.value + 1))
    assert limits.hits(limits.TOKEN_BYTES) == before + 1


async def test_a_replaced_key_file_is_taken_up_and_a_broken_one_is_not(jwks):
    """API servers rotate their keys."""
    verifier = JwksVerifier(jwks, ("istio-ca",), Turned())
    old = local_tokens.service_account_token(ISSUER, "a", "b", NOW)
    following = local_tokens.make_issuer()
    new = local_tokens.service_account_token(following, "a", "b", NOW)

    _replace(jwks, following.jwks[:40])
    assert await verifier.verify(old)
    assert "jwks.json: is not a JSON Web Key Set" in verifier.problem
    _replace(jwks, following.jwks)
    assert await verifier.verify(new)
    assert verifier.problem == ""
    with pytest.raises(TokenRefusedError):
        await verifier.verify(old)
    _replace(jwks, None)
    assert await verifier.verify(new)
    assert "cannot be read" in verifier.problem


def test_at_the_start_the_file_must_hold_keys(tmp_path):
    """The file is checked at the start, so that a wrong path in the flag is noticed at once."""
    (tmp_path / "empty.json").write_text('{"keys": []}')

    for name in ("missing.json", "empty.json"):
        with pytest.raises(TokenRefusedError, match=name):
            JwksVerifier(tmp_path / name, ("istio-ca",), Turned())
    assert jwt.read_jwks(ISSUER.jwks)


async def test_a_good_token_is_verified_once_and_expires_at_its_own_time(jwks, monkeypatch):
    """When a thousand ztunnels reconnect, no signature is verified twice."""
    clock = Turned()
    verifier = JwksVerifier(jwks, ("istio-ca",), clock)
    token = local_tokens.service_account_token(ISSUER, "a", "b", NOW, ttl=600)
    verified = []
    verify = jwt.verify
    monkeypatch.setattr(jwt, "verify", lambda *arguments: verified.append(1) or verify(*arguments))
    for _ in range(3):
        assert await verifier.verify(token) == VerifiedToken("a", "b")
    assert len(verified) == 1
    clock.now = NOW + 600
    with pytest.raises(TokenRefusedError, match="expired 0 s ago"):
        await verifier.verify(token)
    clock.now = NOW
    monkeypatch.setattr(limits, "TOKEN_REVIEWS_KEPT", limits.TOKEN_REVIEWS_KEPT._replace(value=1))
    for name in ("c", "d"):
        await verifier.verify(local_tokens.service_account_token(ISSUER, "a", name, NOW, ttl=600))
    assert len(verifier._good) == 1
