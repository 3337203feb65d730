"""Identities on a real API server: TokenReview, creating a single CA, and roots in every namespace."""

import asyncio
from random import Random

import pytest

from peerd.app.parts import SystemClock
from peerd.identity.token_review import TokenReviewVerifier
from peerd.identity.tokens import TokenRefusedError, VerifiedToken
from peerd.kube.lease import AlwaysAllowed
from peerd.kube.resources import ROOTS_CONFIG_MAP, SELF_SIGNED_CA
from peerd.kube.watched_server import WatchedServer
from peerd.model.changes import ObjectChange
from peerd.sources.kubernetes import KubernetesSource
from peerd.standalone.ca_secret import CaSecret, open_ca
from peerd.standalone.root_config_maps import RootConfigMaps
from tests.support.builders.kube_objects import SYSTEM, kube_object
from tests.support.fakes.fake_apiserver.kinds import namespace, pod
from tests.support.fakes.recorded_sink import RecordedSink
from tests.support.rigs.kube_read import connect
from tests.support.waiting import background, until


@pytest.fixture
async def transport(api_server):
    await asyncio.to_thread(api_server.admin.create, namespace(SYSTEM))
    connection = await connect(api_server.kubeconfig())
    yield connection
    await connection.close()


def a_pod(name):
    manifest = pod(name, namespace=SYSTEM)
    manifest["spec"]["serviceAccountName"] = "ztunnel"
    manifest["spec"]["containers"][0]["image"] = "none"
    return manifest


def ca_of(transport):
    return open_ca(WatchedServer(transport, "istio-system", Random(1)), "east", SystemClock())


async def test_a_bound_token_names_its_pod_and_dies_with_it(api_server, transport):
    """This needs a TokenReview, because the token's signature stays valid after the Pod is deleted."""
    pod = await asyncio.to_thread(api_server.admin.create, a_pod("ztunnel-1"))
    token = await asyncio.to_thread(
        lambda: api_server.token(SYSTEM, "ztunnel", audiences=["istio-ca"], pod=pod)
    )
    verifier = TokenReviewVerifier(transport, ("istio-ca",), SystemClock())
    assert await verifier.verify(token) == VerifiedToken(
        SYSTEM, "ztunnel", "ztunnel-1", pod["metadata"]["uid"]
    )
    await asyncio.to_thread(api_server.admin.delete, a_pod("ztunnel-1"))

    def review():
        return TokenReviewVerifier(transport, ("istio-ca",), SystemClock()).verify(token)

    with pytest.raises(TokenRefusedError, match="the API server refuses the token"):
        await until(review, lambda _: False, pause=0.2)  # the API server keeps its answer for ten seconds


async def test_a_token_for_somebody_else_is_refused(api_server, transport):
    token = await asyncio.to_thread(lambda: api_server.token(SYSTEM, "ztunnel"))
    verifier = TokenReviewVerifier(transport, ("istio-ca",), SystemClock())
    for bad in (token, "rubbish", token[:-3]):
        with pytest.raises(TokenRefusedError, match="refuses the token"):
            await verifier.verify(bad)


async def test_replicas_that_start_together_make_one_root(api_server, transport):
    """If another CA is later written into the Secret, a running replica soon switches to it."""
    cas: list[CaSecret] = await asyncio.gather(*(ca_of(transport) for _ in range(6)))
    assert len({each.bundle.roots_text for each in cas}) == 1
    manifest = kube_object("Secret", SELF_SIGNED_CA, SYSTEM)
    held = api_server.admin.get(manifest)
    assert held["type"] == "istio.io/ca-root"
    await asyncio.to_thread(api_server.admin.delete, manifest)
    other: CaSecret = await ca_of(transport)
    changed = asyncio.Event()
    async with background(cas[0].watch(lambda _bundle: changed.set(), lambda _problem: None)):
        await asyncio.wait_for(changed.wait(), 60)
    assert cas[0].bundle == other.bundle


async def test_every_namespace_gets_the_roots(api_server, transport):
    """New namespaces get the roots too, and peerd undoes an edit of the roots' ConfigMap."""
    ca = await ca_of(transport)
    roots = RootConfigMaps(
        WatchedServer(transport, SYSTEM, Random(1)),
        clock=SystemClock(),
        permit=AlwaysAllowed(),
    )
    roots.set_ca(ca.bundle)

    class Sink(RecordedSink):
        def apply(self, changes):
            super().apply(changes)
            roots.apply(each for each in changes if isinstance(each, ObjectChange))

    def data(name):
        manifest = kube_object("ConfigMap", ROOTS_CONFIG_MAP, name)
        held = api_server.admin.get(manifest)
        return "" if held is None else str(held["data"]["root-cert.pem"])

    async def until_right(name):
        await until(lambda: asyncio.to_thread(data, name), lambda seen: seen == ca.bundle.roots_text)

    source = KubernetesSource(transport, system_namespace=SYSTEM, random=Random(1))
    async with background(source.run(Sink()), roots.run()):
        await until_right(SYSTEM)
        await asyncio.to_thread(api_server.admin.create, namespace("shop"))
        await until_right("shop")
        edited = kube_object("ConfigMap", ROOTS_CONFIG_MAP, "shop", data={"root-cert.pem": "evil"})
        await asyncio.to_thread(lambda: api_server.admin.apply(edited, manager="mallory"))
        await until_right("shop")
        assert data("kube-system") == ""
