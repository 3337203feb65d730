"""A client that uses another gRPC library calls CreateCertificate, and gets certificates or refusals."""

import time

import grpc
import grpc.aio
import pytest

from peerd.app.parts import SystemClock
from peerd.identity import ca_create, local_tokens
from peerd.identity.authentication import by_token, chain
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_messages import decode_certificate_response, encode_certificate_request
from peerd.identity.certificate_service import CertificateService
from peerd.identity.own_certificate import OwnTls, server_certificate
from peerd.identity.tokens import JwksVerifier
from peerd.model.identity import CertificateRequest
from peerd.model.resource import CREATE_CERTIFICATE_METHOD
from peerd.transport.http2 import Http2Server
from peerd.transport.http2_options import FOR_ZTUNNELS
from tests.support.builders import cas
from tests.support.builders.identities import START, new_root
from tests.support.builders.pods import REVIEWS, TRUSTED, Pods
from tests.support.oracles.ztunnel_ca_rules import check_answer


@pytest.fixture
def issuer():
    return local_tokens.make_issuer()


@pytest.fixture
async def call(tmp_path, issuer):
    """Return a function that makes one unary call over TLS, as ztunnel does."""
    ca_create.write_new(tmp_path / "ca", cas.cluster_files(new_root(), "east", START))
    bundle = load_bundle(tmp_path / "ca", time.time())
    (tmp_path / "jwks.json").write_bytes(issuer.jwks)
    clock, pods = SystemClock(), Pods()
    pods.synced = True
    verifier = JwksVerifier(tmp_path / "jwks.json", ("istio-ca",), clock)
    authenticate = chain(by_token(verifier, lambda: "td", lambda: ("east",)))
    service = CertificateService(lambda: bundle, authenticate, pods, TRUSTED, clock)
    tls = OwnTls(lambda: bundle, lambda ca, now: server_certificate(ca, ("localhost",), now), clock)
    server = Http2Server(
        "127.0.0.1:0", {CREATE_CERTIFICATE_METHOD: service.handle}, tls=tls, options=FOR_ZTUNNELS
    )
    address = await server.start()
    credentials = grpc.ssl_channel_credentials(bundle.roots_pem)
    channel = grpc.aio.secure_channel(
        address, credentials, options=[("grpc.ssl_target_name_override", "localhost")]
    )

    def unary(request, **metadata):
        method = channel.unary_unary(CREATE_CERTIFICATE_METHOD)
        return method(encode_certificate_request(request), metadata=tuple(metadata.items()), timeout=60)

    yield unary
    await channel.close()
    await server.close(1.0)
    service.close()


def _bearer(issuer, **options):
    named = {"pod_name": "zt-1", "pod_uid": "u-1", **options}
    token = local_tokens.service_account_token(issuer, "istio-system", "ztunnel", time.time(), **named)
    return {"authorization": f"Bearer {token}", "clusterid": "east"}


async def test_a_foreign_client_gets_what_ztunnel_demands(call, issuer):
    csr = cas.csr(uri=REVIEWS)

    answer = await call(CertificateRequest(csr, 86_400, REVIEWS), **_bearer(issuer))

    chain_ = decode_certificate_response(answer)
    check_answer(chain_, csr, REVIEWS, time.time())
    cas.openssl_verify(chain_, time.time(), purpose="sslclient")


@pytest.mark.parametrize(
    ("options", "code", "text"),
    [
        ({"ttl": -5}, grpc.StatusCode.UNAUTHENTICATED, "request authenticate failure"),
        (
            {},
            grpc.StatusCode.INVALID_ARGUMENT,
            "CSR signing error (certificate signing request is not properly encoded)",
        ),
    ],
    ids=["expired token", "csr"],
)
async def test_refusals_arrive_with_code_and_text(call, issuer, options, code, text):
    """Code and text match istiod's, so ztunnel logs its usual hints.

    test_certificate_service.py tests all refusals.
    """
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await call(CertificateRequest("x"), **_bearer(issuer, **options))

    assert (caught.value.code(), caught.value.details()) == (code, text)
