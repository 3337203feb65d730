"""TokenReview: what a token proves. The answers are cached for all callers, with limits on age and size."""

import asyncio
import base64
import json

import pytest

from peerd import limits
from peerd.identity import token_review
from peerd.identity.token_review import BAD_SECONDS, GOOD_SECONDS, TokenReviewVerifier
from peerd.identity.tokens import SHOWN_BY, TokenRefusedError, VerifiedToken
from peerd.kube.base import ApiUnreachableError, Response
from tests.simulation.loop import SimClock
from tests.support.fakes.fake_apiserver import Faults, Scripted, kinds
from tests.support.fakes.fake_apiserver.server import FakeToken
from tests.support.rigs.virtual import virtual

REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
ZTUNNEL = FakeToken("istio-system/ztunnel", pod=("ztunnel-1", "u1"))


def cluster(**tokens):
    server = kinds.cluster()
    server.tokens = dict(tokens)
    return server


def verifier(server, faults=None):
    return TokenReviewVerifier(
        server.transport(faults),
        ("istio-ca",),
        SimClock(asyncio.get_running_loop()),
        lambda account: account.service_account == "ztunnel",
    )


def asked(server):
    return sum(path == REVIEWS for _, path, _ in server.requests)


@virtual
async def test_a_good_token_names_account_and_pod():
    """The account is in the user name, and the Pod is in the extra fields (wire-contract §5.3)."""
    server = cluster(t=ZTUNNEL, plain=FakeToken("shop/web"))
    proves = verifier(server)
    assert await proves.verify("t") == VerifiedToken("istio-system", "ztunnel", "ztunnel-1", "u1")
    assert await proves.verify("plain") == VerifiedToken("shop", "web")


@virtual
async def test_a_bad_token_is_refused_with_the_servers_reason():
    server = cluster(
        other=FakeToken("shop/web", audiences=("vault",)), old=FakeToken("shop/web", expires=1.0)
    )
    proves = verifier(server)
    for token in ("nonsense", "other", "old"):
        with pytest.raises(TokenRefusedError, match="refuses the token: invalid bearer token"):
            await proves.verify(token)


@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"authenticated": True, "audiences": []}, "meant for nobody in particular"),
        ({"authenticated": True, "audiences": ["vault"]}, "meant for vault, expected istio-ca"),
        (
            {"authenticated": True, "audiences": ["istio-ca"], "user": {"username": "admin"}},
            "not a service account",
        ),
        (
            {
                "authenticated": True,
                "audiences": ["istio-ca"],
                "user": {"username": "system:serviceaccount:a:b", "groups": ["system:authenticated"]},
            },
            "not a service account",
        ),
        ({"authenticated": False}, "no reason given"),
    ],
)
def test_an_insufficient_answer_is_refused(status, reason):
    """An answer is refused if the API server ignores audiences, or if the user is not a service account."""
    read = token_review._read(Response(201, json.dumps({"status": status}).encode()))
    with pytest.raises(TokenRefusedError, match=reason):
        token_review.read_status(read, ("istio-ca",))


@virtual
async def test_the_answer_is_kept_for_a_while():
    server = cluster(t=ZTUNNEL)
    proves = verifier(server)
    for _ in range(3):
        await proves.verify("t")
        with pytest.raises(TokenRefusedError):
            await proves.verify("bad")
    assert asked(server) == 2
    await asyncio.sleep(BAD_SECONDS)
    with pytest.raises(TokenRefusedError):
        await proves.verify("bad")
    await proves.verify("t")
    assert asked(server) == 3
    await asyncio.sleep(GOOD_SECONDS)
    server.tokens.clear()  # its Pod was deleted
    with pytest.raises(TokenRefusedError):
        await proves.verify("t")


@virtual
async def test_no_answer_outlives_the_token():
    clock = SimClock(asyncio.get_running_loop())
    claims = base64.urlsafe_b64encode(json.dumps({"exp": clock.time() + 20}).encode()).decode().rstrip("=")
    token = f"head.{claims}.signature"
    server = cluster(**{token: FakeToken("shop/web", expires=clock.time() + 20)})
    proves = verifier(server)
    await proves.verify(token)
    await asyncio.sleep(21)
    with pytest.raises(TokenRefusedError):
        await proves.verify(token)


@virtual
async def test_many_simultaneous_callers_with_one_token_cause_one_review():
    server = cluster(t=ZTUNNEL)
    faults = Scripted()
    faults.answer(REVIEWS, 5.0)
    proves = verifier(server, faults)
    waiting = [asyncio.ensure_future(proves.verify("t")) for _ in range(50)]
    await asyncio.sleep(1)
    waiting.pop(0).cancel()
    assert {each.service_account for each in await asyncio.gather(*waiting)} == {"ztunnel"}
    assert asked(server) == 1


@pytest.mark.parametrize(
    "answer",
    [
        ApiUnreachableError("refused"),
        Response(500, b"no"),
        Response(403, b"{}"),
        Response(201, b"<html>"),
        60.0,
    ],
)
@virtual
async def test_a_token_is_refused_while_the_api_server_does_not_answer(answer):
    server = cluster(t=ZTUNNEL)
    faults = Scripted()
    faults.answer(REVIEWS, answer)
    proves = verifier(server, faults)
    with pytest.raises(TokenRefusedError, match="could not be reviewed"):
        await proves.verify("t")
    assert (await proves.verify("t")).service_account == "ztunnel"


@virtual
async def test_a_large_token_is_refused_without_a_review():
    server = cluster()
    before = limits.hits(limits.TOKEN_BYTES)
    with pytest.raises(TokenRefusedError, match="larger than"):
        await verifier(server).verify("x" * (limits.TOKEN_BYTES.value + 1))
    assert limits.hits(limits.TOKEN_BYTES) == before + 1
    assert asked(server) == 0


def test_the_token_cache_is_bounded_and_bad_tokens_evict_no_good_one(monkeypatch):
    monkeypatch.setattr(limits, "TOKEN_REVIEWS_KEPT", limits.TOKEN_REVIEWS_KEPT._replace(value=5))
    before = limits.hits(limits.TOKEN_REVIEWS_KEPT)

    @virtual
    async def test():
        server = cluster(t=ZTUNNEL)
        proves = verifier(server)
        await proves.verify("t")
        for number in range(12):
            with pytest.raises(TokenRefusedError):
                await proves.verify(f"rubbish {number}")
        questions = asked(server)
        await proves.verify("t")
        assert asked(server) == questions
        assert (len(proves._ztunnels), len(proves._bad)) == (1, 5)

    test()
    assert limits.hits(limits.TOKEN_REVIEWS_KEPT) == before + 7


def test_long_tokens_have_fewer_places_in_the_queue(monkeypatch):
    places = limits.TOKEN_REVIEWS_WAITING._replace(value=800)
    monkeypatch.setattr(limits, "TOKEN_REVIEWS_WAITING", places)
    before = limits.hits(places)

    class Slow(Faults):
        async def before(self, _method, _path):
            await asyncio.sleep(1)

    @virtual
    async def test():
        proves = verifier(cluster(t=ZTUNNEL), Slow())
        tokens = [str(number).zfill(limits.TOKEN_BYTES.value) for number in range(110)]
        await asyncio.gather(*map(proves.verify, tokens), return_exceptions=True)

    test()
    assert limits.hits(places) == before + 10


def test_many_bad_tokens_of_one_host_do_not_delay_others(monkeypatch):
    monkeypatch.setattr(limits, "TOKEN_REVIEWS_AT_ONCE", limits.TOKEN_REVIEWS_AT_ONCE._replace(value=2))
    places = limits.TOKEN_REVIEWS_WAITING._replace(value=100)
    monkeypatch.setattr(limits, "TOKEN_REVIEWS_WAITING", places)
    before = limits.hits(places), limits.hits(limits.TOKEN_REVIEWS_AT_ONCE)

    class Slow(Faults):
        open = most = 0

        async def before(self, _method, _path):
            self.open += 1
            self.most = max(self.most, self.open)
            await asyncio.sleep(1)
            self.open -= 1

    @virtual
    async def test():
        slow = Slow()
        proves = verifier(cluster(t=ZTUNNEL), slow)
        SHOWN_BY.set("10.0.0.66")
        flood = [asyncio.ensure_future(proves.verify(f"rubbish {number}")) for number in range(200)]
        await asyncio.sleep(0.1)
        SHOWN_BY.set("10.0.0.7")
        async with asyncio.timeout(3):
            assert (await proves.verify("t")).service_account == "ztunnel"
        ends = await asyncio.gather(*flood, return_exceptions=True)
        assert {type(end) for end in ends} == {TokenRefusedError}
        assert slow.most == 2

    test()
    assert limits.hits(places) == before[0] + 101
    assert limits.hits(limits.TOKEN_REVIEWS_AT_ONCE) > before[1]


class Outage(Faults):
    """`answer` is an error, a response, or None for silence."""

    def __init__(self, answer):
        self.answer, self.is_on = answer, False

    async def before(self, _method, _path):
        if not self.is_on:
            return None
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer or await asyncio.Event().wait()


@pytest.mark.parametrize("answer", [ApiUnreachableError("refused"), Response(503, b""), None])
@virtual
async def test_in_an_outage_admitted_ztunnels_get_back_in_for_twelve_hours(answer):
    nodes = {f"node-{number}": ZTUNNEL for number in range(200)}
    outage = Outage(answer)
    proves = verifier(cluster(**nodes, new=ZTUNNEL, tenant=FakeToken("shop/web")), outage)
    await asyncio.gather(*map(proves.verify, [*nodes, "tenant"]))
    outage.is_on = True
    await asyncio.sleep(11.9 * 3600)
    async with asyncio.timeout(6):
        await asyncio.gather(*map(proves.verify, nodes))
    for token in ("new", "tenant"):
        with pytest.raises(TokenRefusedError):
            await proves.verify(token)
    await asyncio.sleep(0.1 * 3600)
    with pytest.raises(TokenRefusedError):
        await proves.verify("node-0")


@virtual
async def test_an_outage_does_not_bring_back_a_refused_or_expired_token():
    ends = SimClock(asyncio.get_running_loop()).time() + 100
    short = f"head.{base64.urlsafe_b64encode(json.dumps({'exp': ends}).encode()).decode()}.signature"
    server, outage = cluster(revoked=ZTUNNEL, **{short: ZTUNNEL}), Outage(Response(503, b""))
    proves = verifier(server, outage)
    await asyncio.gather(proves.verify("revoked"), proves.verify(short))
    del server.tokens["revoked"]
    await asyncio.sleep(61)
    with pytest.raises(TokenRefusedError):
        await proves.verify("revoked")
    outage.is_on = True
    await asyncio.sleep(40)
    for token in ("revoked", short):
        with pytest.raises(TokenRefusedError):
            await proves.verify(token)
