"""peerd's certificate from istiod or another external CA, and the setting for istiod's flags."""

import asyncio
import itertools
import random
import time

import pytest

from peerd.app.parts import SystemClock
from peerd.identity import ca_create, certificate_client
from peerd.identity.ca_bundle import load_bundle
from peerd.identity.certificate_rules import PodIndex
from peerd.identity.certificate_service import CertificateService
from peerd.identity.external_ca import ExternalIdentity
from peerd.model.config import ServeConfig
from peerd.model.identity import Caller, CallerKind, SpiffeId
from peerd.model.resource import CREATE_CERTIFICATE_METHOD
from peerd.sources.istiod import explicit_flags
from peerd.transport.base import StatusCode, StreamClosed
from peerd.transport.tls import client_context, public_key_sha256
from tests.support.fakes.memory_transport import MemoryNetwork, MemoryServer
from tests.support.reported import Reported
from tests.support.waiting import cancel, until

OWN = SpiffeId("cluster.local", "istio-system", "peerd")


class Clock(SystemClock):
    ahead = 0.0

    def time(self):
        return super().time() + self.ahead


class Istiod:
    """A CA with an in-memory transport. While `refuse` holds an error, every caller gets that error."""

    def __init__(self, root, issuer):
        ca_create.write_new(root / "ca", ca_create.make_cluster_ca(issuer, "east", time.time()))
        self.bundle = load_bundle(root / "ca", time.time())
        self.issuer = issuer
        self.callers = []
        self.refuse = None
        self.own = OWN
        self.settings = []
        self._service = CertificateService(
            lambda: self.bundle, self._authenticate, PodIndex(), (), SystemClock()
        )
        self._network = MemoryNetwork()
        self._server = MemoryServer(
            self._network, "istiod", {CREATE_CERTIFICATE_METHOD: self._service.handle}
        )

    async def _authenticate(self, stream):
        self.callers.append(dict(stream.metadata))
        if self.refuse is not None:
            raise self.refuse
        return Caller(CallerKind.WORKLOAD, self.own)

    async def start(self):
        await self._server.start()

    def ask(self, settings):
        self.settings.append(settings)
        return self._network.channel("istiod")

    async def stop(self):
        await self._server.close(0)


@pytest.fixture
async def istiod(tmp_path):
    server = Istiod(tmp_path, ca_create.make_root("test", time.time()))
    await server.start()
    yield server
    await server.stop()


@pytest.fixture
def config(tmp_path, istiod, request):
    (tmp_path / "token").write_text("a-token")
    (tmp_path / "roots.pem").write_bytes(istiod.bundle.roots_pem)
    return ServeConfig(
        source="kube",
        state_dir=str(tmp_path),
        mode="addon",
        cluster_id="east",
        ca_cluster_id=getattr(request, "param", ""),
        istiod_token_file=str(tmp_path / "token"),
        istiod_root_file=str(tmp_path / "roots.pem"),
    )


@pytest.fixture
async def identity(config, istiod, monkeypatch):
    """Return an ExternalIdentity. It works only while the test calls `look`."""
    turns = asyncio.Queue()
    slept = asyncio.Queue()

    async def sleep(seconds):
        await slept.put(seconds)
        await turns.get()

    monkeypatch.setattr("peerd.identity.external_ca.asyncio.sleep", sleep)
    clock = Clock()
    client = ExternalIdentity(
        config,
        lambda: client.address,
        clock,
        random.Random(1),
        istiod.ask,
        istiod_relays=lambda: client.relays,
    )
    client.own, client.address, client.relays = OWN, config.external_ca, False

    async def run():
        await turns.get()  # the test may first change files and settings
        await client.run(lambda: client.own)

    task = asyncio.ensure_future(run())

    async def look():
        """Wake the identity, and return how long it will sleep next."""
        turns.put_nowait(None)
        return await slept.get()

    client.look, client.clock = look, clock
    yield client
    await cancel(task)


@pytest.mark.parametrize("config", ["Kubernetes"], indirect=True)
async def test_the_ca_may_know_the_cluster_by_another_name(identity, istiod):
    await identity.look()
    assert istiod.callers[0]["clusterid"] == "Kubernetes"


async def test_certificate_is_asked_for_as_any_workload_does(identity, istiod):
    """peerd sends its account's token to istiod's Service, and asks for its own identity (D34)."""
    await identity.look()
    assert istiod.callers == [{"authorization": "Bearer a-token", "clusterid": "east"}]
    assert istiod.settings[0].ca == "istiod.istio-system.svc:15012"
    assert str(istiod.settings[0].identity) == str(OWN)
    tls = await identity.tls(lambda: OWN, lambda: {"other.local": istiod.bundle.roots_pem})
    material = tls.current()
    client_context(material)  # the certificate can be loaded
    assert material.roots_by_trust_domain.keys() == {"cluster.local", "other.local"}
    assert tls.current() is material, "current() returns the same object until the certificate changes"


async def test_its_issuer_and_roots_can_be_shown(identity, istiod):
    """A Gateway of another cluster can pin the issuer's key (D14)."""
    assert identity.chain() == ()
    await identity.look()
    assert identity.chain() == (istiod.bundle.certificate,)
    assert identity.roots() == istiod.bundle.roots


async def test_it_is_renewed_at_half_its_life(identity, istiod):
    await identity.look()
    tls = await identity.tls(lambda: OWN)
    first = tls.current()
    await identity.look()
    assert len(istiod.callers) == 1
    identity.clock.ahead = 13 * 3600
    await identity.look()
    assert len(istiod.callers) == 2
    assert tls.current().certificate_chain != first.certificate_chain


async def test_a_new_trust_domain_wants_a_new_certificate(identity, istiod):
    await identity.look()
    identity.own = istiod.own = SpiffeId("acme.example", OWN.namespace, OWN.service_account)
    await identity.look()
    await identity.look()
    assert [str(each.identity) for each in istiod.settings] == [str(OWN), str(identity.own)]


async def test_refusal_is_retried_and_the_old_certificate_stays(identity, istiod):
    await identity.look()
    tls = await identity.tls(lambda: OWN)
    first = tls.current()
    identity.clock.ahead = 13 * 3600
    istiod.refuse = StreamClosed(StatusCode.UNAVAILABLE, "not ready")
    waits = [await identity.look() for _ in range(8)]
    assert waits[0] < 1 < waits[-1]
    assert "UNAVAILABLE" in identity.problem
    assert tls.current() is first
    istiod.refuse = None
    await identity.look()
    assert identity.problem == ""
    assert tls.current() is not first


async def test_new_roots_are_trusted_without_a_new_certificate(identity, istiod, config, tmp_path):
    """istiod's ConfigMap is mounted. A new root is used from the next handshake on."""
    await identity.look()
    tls = await identity.tls(lambda: OWN)
    added = ca_create.make_cluster_ca(ca_create.make_root("other", time.time()), "x", time.time())
    (tmp_path / "roots.pem").write_bytes(istiod.bundle.roots_pem + added["root-cert.pem"])
    await identity.look()
    assert added["root-cert.pem"] in tls.current().all_roots()
    assert len(istiod.callers) == 1


async def test_a_removed_root_loses_its_trust_at_once(identity, istiod, tmp_path):
    """The old root also came with the certificate, so peerd must not wait for the renewal."""
    await identity.look()
    tls, old = await identity.tls(lambda: OWN), istiod.bundle.roots_pem
    istiod.bundle = Istiod(tmp_path / "new", ca_create.make_root("new", time.time())).bundle
    (tmp_path / "roots.pem").write_bytes(istiod.bundle.roots_pem)
    await identity.look()
    await identity.look()
    assert old not in tls.current().all_roots()
    assert identity.chain() == (istiod.bundle.certificate,)
    assert len(istiod.callers) == 2


@pytest.mark.provokes("CaDoesNotSign")
@pytest.mark.parametrize("content", [b"", b"no PEM", b"-----BEGIN CERTIFICATE-----\nAA"])
async def test_damaged_roots_are_reported_and_the_last_good_ones_stay(identity, tmp_path, content):
    await identity.look()
    tls = await identity.tls(lambda: OWN)
    first = tls.current()
    (tmp_path / "roots.pem").write_bytes(content)
    await identity.look()
    assert tls.current() is first
    assert Reported("CaDoesNotSign", "roots.pem cannot be read") in identity.ca_problems(OWN)


async def test_the_report_says_whether_the_certificate_still_works(identity, istiod):
    await identity.look()
    assert identity.ca_problems(OWN) == ()
    istiod.refuse = StreamClosed(StatusCode.UNAUTHENTICATED, "request authenticate failure")
    for hours, words in ((13, "cannot renew its certificate"), (25, "so peers and gateways refuse it")):
        identity.clock.ahead = hours * 3600
        await identity.look()
        assert identity.ca_problems(OWN) == (Reported("CaDoesNotSign", words, "east", "cluster.local"),)


async def test_a_silent_ca_is_asked_again(identity, istiod, monkeypatch):
    monkeypatch.setattr(certificate_client, "_ANSWER_SECONDS", 0.01)
    monkeypatch.setattr(istiod._service, "_authenticate", lambda _stream: asyncio.Event().wait())
    await identity.look()
    assert "did not answer" in identity.problem
    monkeypatch.setattr(certificate_client, "_ANSWER_SECONDS", 60)
    monkeypatch.setattr(istiod._service, "_authenticate", istiod._authenticate)
    await identity.look()
    assert identity.is_certified


async def test_missing_files_are_reported(identity, config, tmp_path):
    (tmp_path / "token").unlink()
    await identity.look()
    assert "token" in identity.problem


@pytest.mark.parametrize(("word", "safe"), [("auto", None), ("right", True), ("wrong", False)])
def test_istiods_flags_can_be_given(word, safe):
    """The setting is for an istiod that runs elsewhere, where peerd cannot read its Deployment (D41)."""
    flags = explicit_flags(ServeConfig(source="kube", state_dir="s", mode="addon", istiod_flags=word))
    assert (flags is None) is (safe is None)
    assert flags is None or flags.safe is safe


@pytest.mark.provokes("CertificateDueOnArrival")
async def test_a_backdated_certificate_is_used_and_reported(identity, istiod):
    await identity.look()
    assert identity.ca_problems(OWN) == ()
    identity.clock.ahead = 13 * 3600
    for _ in range(4):
        await identity.look()
        identity.clock.ahead += 10
    assert len(istiod.callers) == 2
    assert [each.code for each in identity.ca_problems(OWN)] == ["CertificateDueOnArrival"]


async def test_a_renewed_ca_is_noticed_long_before_the_certificate_is_due(identity, istiod, tmp_path):
    await identity.look()
    identity.clock.monotonic = itertools.count(time.monotonic() + 11, 11).__next__
    tls = await identity.tls(lambda: OWN)
    first = tls.current()
    await identity.look()
    assert tls.current() is first
    istiod.refuse = StreamClosed(StatusCode.UNAVAILABLE, "restarting")
    await identity.look()
    assert not identity.ca_problems(OWN)
    istiod.refuse, istiod.bundle = None, Istiod(tmp_path / "next", istiod.issuer).bundle
    await identity.look()
    assert identity.chain()[0] == istiod.bundle.certificate


@pytest.mark.parametrize(("relays", "requests"), [(False, 100), (True, 2)])
async def test_an_istiod_that_passes_requests_on_to_another_ca_is_asked_rarely(
    identity, istiod, relays, requests
):
    identity.relays = relays
    for second in range(0, 1000, 10):
        identity.clock.monotonic = lambda second=second: second
        await identity.look()
    assert len(istiod.callers) == requests


async def test_a_peers_hint_finds_a_renewed_ca_but_cannot_make_peerd_ask_without_end(
    config, istiod, tmp_path, monkeypatch
):
    pause = asyncio.sleep
    monkeypatch.setattr("peerd.identity.external_ca.asyncio.sleep", lambda _seconds: pause(0))
    client = ExternalIdentity(config, lambda: config.external_ca, Clock(), random.Random(1), istiod.ask)
    client._use(await client._request(OWN), OWN)
    task = asyncio.ensure_future(client.follow_hints(lambda: OWN))
    istiod.bundle = Istiod(tmp_path / "next", istiod.issuer).bundle
    client.hint(public_key_sha256(istiod.bundle.certificate))
    await until(lambda: client.chain()[0] == istiod.bundle.certificate)
    assert len(istiod.callers) == 2
    for number in range(20):
        client.hint(str(number))
        await pause(0.03)
    await until(lambda: not client._hinted.is_set())
    await cancel(task)
    assert 2 < len(istiod.callers) <= 1 + 5 * 4


async def test_a_new_revision_of_istiod_is_asked_at_once(identity, istiod):
    await identity.look()
    identity.address = "istiod-canary.istio-system.svc:15012"
    await identity.look()
    assert istiod.settings[-1].ca == identity.address
