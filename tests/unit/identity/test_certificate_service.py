"""CreateCertificate: its answers, and the status code and text of each refusal. The texts are istiod's."""

import asyncio
import threading

import pytest
from structlog.testing import capture_logs

from peerd import limits
from peerd.identity import ca_create, certificate_service
from peerd.identity.certificate_messages import encode_certificate_request
from peerd.identity.certificate_service import CertificateService
from peerd.identity.certificate_signer import MAX_TTL
from peerd.model.identity import Caller, CallerKind, CertificateRequest, SpiffeId
from peerd.transport.base import StatusCode, StreamClosed
from tests.support.builders import cas
from tests.support.builders.cas import DAY, NOW, Turned
from tests.support.builders.pods import REVIEWS, TRUSTED, ZTUNNEL, Pods
from tests.support.fakes.fake_stream import FakeStream, ask_for_certificate
from tests.support.oracles.ztunnel_ca_rules import check_answer

OWN = "spiffe://td/ns/istio-system/sa/ztunnel"


def _service(caller=ZTUNNEL, pods=None, clock=None, **options):
    async def authenticate(stream):
        if caller is None:
            raise StreamClosed(StatusCode.UNAUTHENTICATED, "authentication failure")
        return caller

    bundle = cas.bundle_of(cas.cluster_files(ca_create.make_root("test", NOW), days=30))
    known = pods or Pods()
    known.synced = True
    return CertificateService(lambda: bundle, authenticate, known, TRUSTED, clock or Turned(), **options)


async def test_the_caller_gets_its_own_identity():
    service, csr = _service(), cas.csr(uri="spiffe://td/ns/kube-system/sa/admin")

    check_answer(await ask_for_certificate(service, CertificateRequest(csr)), csr, OWN, NOW)
    assert service.counts == {"requests": 1, "issued": 1}


async def test_a_ztunnel_gets_the_identity_of_a_workload_of_its_node():
    csr = cas.csr(uri=REVIEWS)

    chain = await ask_for_certificate(_service(), CertificateRequest(csr, 3600, REVIEWS))

    leaf = check_answer(chain, csr, REVIEWS, NOW)
    assert leaf.not_valid_after_utc.timestamp() == NOW + 3600


@pytest.mark.parametrize("asked", [86_401, 30 * 86_400, MAX_TTL])
async def test_a_certificate_for_another_lives_a_day_at_most(asked):
    """ztunnel's token expires within hours. A certificate for the caller itself may last longer."""
    csr = cas.csr()
    service = _service()
    other = check_answer(
        await ask_for_certificate(service, CertificateRequest(csr, asked, REVIEWS)), csr, REVIEWS, NOW
    )
    assert other.not_valid_after_utc.timestamp() == NOW + DAY
    own = check_answer(await ask_for_certificate(service, CertificateRequest(csr, asked)), csr, OWN, NOW)
    assert own.not_valid_after_utc.timestamp() == NOW + min(asked, 30 * DAY), "the CA's end is the limit"


async def test_a_caller_cannot_fill_the_log_with_refused_requests():
    service = _service()
    with capture_logs() as logs:
        for _ in range(100):
            with pytest.raises(StreamClosed):
                await ask_for_certificate(service, CertificateRequest("", 0, "x" * 50_000))
    assert 0 < len(logs) <= 50
    assert len(str(logs[0])) < 5_000


async def test_a_silent_caller_is_not_waited_for(monkeypatch):
    class Silent(FakeStream):
        async def receive(self):
            return await asyncio.get_running_loop().create_future()

    monkeypatch.setattr(certificate_service, "_TIME_TO_ASK", 0.0)
    with pytest.raises(StreamClosed) as caught:
        await _service().handle(Silent())
    assert caught.value.code is StatusCode.DEADLINE_EXCEEDED


async def test_an_unauthenticated_caller_takes_no_place_in_the_queue(monkeypatch):
    monkeypatch.setattr(limits, "CSRS_WAITING", limits.CSRS_WAITING._replace(value=2))
    nobody = asyncio.Event()
    bundle = cas.bundle_of(cas.cluster_files(ca_create.make_root("test", NOW), days=30))

    async def authenticate(stream):
        if stream.metadata.get("authorization"):
            return ZTUNNEL
        await nobody.wait()
        raise StreamClosed(StatusCode.UNAUTHENTICATED, "authentication failure")

    service = CertificateService(lambda: bundle, authenticate, Pods(), TRUSTED, Turned())
    request = encode_certificate_request(CertificateRequest(cas.csr()))
    strangers = [
        asyncio.create_task(service.handle(FakeStream([request])))
        for _ in range(limits.CSRS_WAITING.value + 1)
    ]
    await asyncio.sleep(0)
    honest = FakeStream([request], metadata={"authorization": "Bearer t"})
    async with asyncio.timeout(30):
        await service.handle(honest)
    assert honest.sent
    nobody.set()
    ends = await asyncio.gather(*strangers, return_exceptions=True)
    assert {each.code for each in ends if isinstance(each, StreamClosed)} == {StatusCode.UNAUTHENTICATED}


@pytest.mark.parametrize(
    ("request_", "code", "text", "counted"),
    [
        (
            CertificateRequest("nonsense"),
            StatusCode.INVALID_ARGUMENT,
            "CSR signing error (certificate signing request is not properly encoded)",
            "error_csr",
        ),
        (
            CertificateRequest(cas.csr(), MAX_TTL + 1),
            StatusCode.INVALID_ARGUMENT,
            "CSR signing error (requested TTL 2160h0m1s is greater than the max allowed TTL 2160h0m0s)",
            "error_ttl",
        ),
        (
            CertificateRequest(cas.csr(), 0, "spiffe://td/ns/shop/sa/ratings"),
            StatusCode.UNAUTHENTICATED,
            "request impersonation authentication failure",
            "authentication_failures",
        ),
        (
            CertificateRequest(cas.csr(), signer="clusterissuers.example/x"),
            StatusCode.INVALID_ARGUMENT,
            "CSR signing error (no signer 'clusterissuers.example/x' is configured)",
            "requests",
        ),
    ],
    ids=["csr", "ttl", "impersonation", "signer"],
)
async def test_a_bad_request_gets_istiods_code_and_text(request_, code, text, counted):
    service = _service()

    with pytest.raises(StreamClosed) as caught:
        await ask_for_certificate(service, request_)

    assert (caught.value.code, caught.value.message) == (code, text)
    assert service.counts[counted] == 1
    assert service.counts["issued"] == 0


async def test_a_refused_impersonation_is_logged():
    with capture_logs() as logs, pytest.raises(StreamClosed):
        await ask_for_certificate(
            _service(), CertificateRequest(cas.csr(), 0, "spiffe://td/ns/shop/sa/ratings")
        )

    assert logs[0]["caller"] == OWN
    assert logs[0]["wanted"] == "spiffe://td/ns/shop/sa/ratings"
    assert logs[0]["reason"] == "no Pod of shop/ratings runs on node 'n1'"


@pytest.mark.parametrize("caller", [None, Caller(CallerKind.LOOPBACK)], ids=["refused", "loopback"])
async def test_a_caller_without_an_identity_gets_no_certificate(caller):
    """A loopback address does not prove an identity (D42)."""
    service = _service(caller)

    with pytest.raises(StreamClosed) as caught:
        await ask_for_certificate(service, CertificateRequest(cas.csr()))

    assert (caught.value.code, caught.value.message) == (
        StatusCode.UNAUTHENTICATED,
        "request authenticate failure",
    )
    assert service.counts["authentication_failures"] == 1


async def test_bytes_that_are_no_request_are_refused():
    with pytest.raises(StreamClosed) as caught:
        await _service().handle(FakeStream([b"\xff"]))
    assert caught.value.code is StatusCode.INVALID_ARGUMENT
    with pytest.raises(StreamClosed) as caught:
        await _service().handle(FakeStream([]))
    assert caught.value.code is StatusCode.INVALID_ARGUMENT


async def test_an_expired_ca_is_not_the_callers_fault():
    """The code is INTERNAL, so ztunnel tries again and keeps its certificate."""
    clock = Turned()
    service = _service(clock=clock)
    clock.now = NOW + 31 * DAY

    with pytest.raises(StreamClosed) as caught:
        await ask_for_certificate(service, CertificateRequest(cas.csr()))

    assert caught.value.code is StatusCode.INTERNAL
    assert caught.value.message == "CSR signing error (the signing certificate has expired)"
    assert service.counts["error_ca_not_ready"] == 1


async def test_impersonation_is_refused_until_the_pods_are_known():
    """The code is UNAVAILABLE, because ztunnel is not at fault."""
    pods = Pods()
    service = _service(pods=pods)
    pods.synced = False

    with pytest.raises(StreamClosed) as caught:
        await ask_for_certificate(service, CertificateRequest(cas.csr(), 0, REVIEWS))
    assert caught.value.code is StatusCode.UNAVAILABLE
    assert await ask_for_certificate(service, CertificateRequest(cas.csr()))


async def test_signing_happens_off_the_event_loop(monkeypatch):
    held = threading.Event()
    signing = asyncio.Event()
    loop = asyncio.get_running_loop()

    def slow(bundle, csr, identity, ttl, now, *, additions):
        loop.call_soon_threadsafe(signing.set)
        held.wait(10)
        return ("leaf", "roots")

    monkeypatch.setattr(certificate_service, "sign_request", slow)
    monkeypatch.setattr(limits, "CSRS_WAITING", limits.CSRS_WAITING._replace(value=2))
    service, before = _service(), limits.hits(limits.CSRS_WAITING)
    waiting = [asyncio.create_task(ask_for_certificate(service, CertificateRequest("x"))) for _ in range(2)]
    await signing.wait()
    with pytest.raises(StreamClosed) as caught:
        await ask_for_certificate(service, CertificateRequest("x"))
    held.set()

    assert await asyncio.gather(*waiting) == [("leaf", "roots")] * 2
    assert caught.value.code is StatusCode.RESOURCE_EXHAUSTED
    assert limits.hits(limits.CSRS_WAITING) == before + 1
    service.close()


@pytest.mark.provokes("CertificateShortened")
@pytest.mark.parametrize(("long_for_all", "days"), [(False, 1), (True, 20)])
async def test_a_token_without_a_pod_buys_a_day_unless_the_operator_allows_more(long_for_all, days):
    """The caller need not be a machine now: the token of a removed machine works for a while."""
    identity, csr = SpiffeId("td", "shop", "legacy"), cas.csr()
    service = _service(Caller(CallerKind.WORKLOAD, identity), long_for_all=long_for_all)
    leaf = check_answer(
        await ask_for_certificate(service, CertificateRequest(csr, 20 * 86_400)), csr, str(identity), NOW
    )
    assert leaf.not_valid_after_utc.timestamp() == NOW + days * DAY
    assert ["--long-certificates=all" in each.fix for each in service.diagnostics] == [True] * (days == 1)
