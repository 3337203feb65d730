"""Each credential proves one kind of caller. A refusal uses istiod's error text."""

import asyncio

import pytest
from structlog.testing import capture_logs

from peerd.identity.authentication import by_certificate, by_token, chain, loopback
from peerd.identity.tokens import TokenRefusedError, VerifiedToken
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.transport.base import PeerCertificate, StatusCode, StreamClosed
from tests.simulation.loop import run
from tests.support.fakes.fake_stream import FakeStream

WEST = SpiffeId("west", "istio-system", "peerd")


class Verifier:
    async def verify(self, token):
        if token != "good":
            raise TokenRefusedError("the token expired 5 s ago")
        return VerifiedToken("istio-system", "ztunnel", "zt-1", "u-1")


tokens = by_token(Verifier(), lambda: "cluster.local", lambda: {"east", "Kubernetes"})
peers = by_certificate(CallerKind.PEER, lambda: {WEST})


def _certificate(*uris, issuer="abc"):
    return PeerCertificate(uris, issuer, 0.0)


async def _refused(authenticate, stream):
    """Return the logged reason for the refusal. The caller always gets the same general text."""
    with capture_logs() as logs, pytest.raises(StreamClosed) as caught:
        await authenticate(stream)
    assert (caught.value.code, caught.value.message) == (
        StatusCode.UNAUTHENTICATED,
        "authentication failure",
    )
    assert logs[0]["remote"] == stream.remote
    reason = logs[0]["reason"]
    assert isinstance(reason, str)
    return reason


@pytest.mark.parametrize("header", ["Bearer good", "bearer good", "Bearer good\n", "BEARER  good"])
@pytest.mark.parametrize("cluster", [None, "", "east", "Kubernetes"])
async def test_a_valid_token_authenticates_a_workload(header, cluster):
    metadata = {"authorization": header} | ({} if cluster is None else {"clusterid": cluster})

    caller = await chain(tokens)(FakeStream(metadata=metadata))

    identity = SpiffeId("cluster.local", "istio-system", "ztunnel")
    assert caller == Caller(CallerKind.WORKLOAD, identity, "zt-1", "u-1")


@pytest.mark.parametrize(
    ("metadata", "reason"),
    [
        ({}, "no credential was shown"),
        ({"authorization": ""}, "no credential"),
        ({"authorization": "Basic good"}, "no credential"),
        ({"authorization": "Bearer bad"}, "expired 5 s ago"),
        ({"authorization": "Bearer "}, "expired"),
        ({"authorization": "Bearer good", "clusterid": "west"}, "clusterid is 'west', this cluster is"),
    ],
)
async def test_a_caller_without_a_valid_token_is_refused(metadata, reason):
    assert reason in await _refused(chain(tokens), FakeStream(metadata=metadata))


async def test_only_a_few_refusals_are_logged_and_the_rest_are_counted():
    async def scenario():
        authenticate = chain(tokens)
        with capture_logs() as logs:
            for remote in (*["10.0.0.7:41234"] * 50, "[fd00::7]:1", "10.0.0.8:1"):
                with pytest.raises(StreamClosed):
                    await authenticate(FakeStream(remote=remote))
            await asyncio.sleep(2)
            with pytest.raises(StreamClosed):
                await authenticate(FakeStream())
        assert [line["remote"] for line in logs[10:]] == ["[fd00::7]:1", "10.0.0.8:1", "10.0.0.7:41234"]
        assert logs[-1]["unlogged"] == 40

    await asyncio.to_thread(run, scenario())


async def test_a_peers_certificate_authenticates_a_peer():
    caller = await chain(peers)(FakeStream(certificate=_certificate(str(WEST))))

    assert caller == Caller(CallerKind.PEER, WEST, issuer_key_sha256="abc")


@pytest.mark.parametrize(
    ("uri", "reason"),
    [
        ("spiffe://east/ns/istio-system/sa/peerd", "of trust domain 'east'"),
        ("spiffe://west/ns/shop/sa/reviews", "not a control plane"),
        ("https://west", "cannot be an identity"),
    ],
)
async def test_a_workloads_certificate_is_no_peer(uri, reason):
    assert reason in await _refused(chain(peers), FakeStream(certificate=_certificate(uri)))


async def test_a_chain_uses_the_first_valid_credential():
    both = chain(peers, tokens)
    good = {"authorization": "Bearer good"}

    by_first = await both(FakeStream(metadata=good, certificate=_certificate(str(WEST))))
    by_second = await both(FakeStream(metadata=good, certificate=_certificate("https://x")))

    assert (by_first.kind, by_second.kind) == (CallerKind.PEER, CallerKind.WORKLOAD)
    reason = await _refused(both, FakeStream(certificate=_certificate("https://x")))
    assert "cannot be an identity" in reason


async def test_without_authentication_steps_every_caller_is_refused():
    """There are no authentication steps if peerd has no way to verify tokens (decision D42)."""
    assert await _refused(chain(), FakeStream(metadata={"authorization": "Bearer good"}))


async def test_the_loopback_address_asks_for_nothing():
    assert await loopback(FakeStream()) == Caller(CallerKind.LOOPBACK)


async def test_a_token_is_in_no_log_line():
    with capture_logs() as logs:
        await chain(tokens)(FakeStream(metadata={"authorization": "Bearer good"}))
        with pytest.raises(StreamClosed):
            await chain(tokens)(FakeStream(metadata={"authorization": "Bearer se.cr.et"}))
    assert len(logs) == 1
    assert "good" not in str(logs)
    assert "se.cr.et" not in str(logs)
