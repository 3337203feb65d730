"""The companion gets a certificate for its own account and renews it early.

It uses the old certificate until the new one arrives.
"""

import asyncio
import json
import time
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

import pytest

from peerd.gateway.companion import Companion
from peerd.gateway.envoy_tls import IDENTITY_FILE
from peerd.identity.certificate_client import CertificateError, read_identity, request
from peerd.identity.certificate_messages import decode_certificate_request, encode_certificate_response
from peerd.identity.certificate_signer import sign_request
from peerd.model.gateway_config import BOOTSTRAP_FILE
from peerd.model.resource import CREATE_CERTIFICATE_METHOD
from peerd.transport.base import StatusCode, StreamClosed
from tests.support.builders.cas import Turned
from tests.support.rigs.envoys import identity_of, make_ca, settings
from tests.support.waiting import cancel, until


class Ca:
    """A CA behind a channel. It refuses the first `fail` calls, then issues certificates for `identity`."""

    def __init__(self, bundle, identity):
        self.bundle = bundle
        self.identity = identity
        self.clock = Turned(time.time())
        self.fail = 0
        self.asked = []
        self.keys = []
        self.refused = asyncio.Event()

    def __call__(self, _settings):
        return self

    async def open(self, method, metadata):
        assert method == CREATE_CERTIFICATE_METHOD
        self.asked.append(dict(metadata))
        if self.fail:
            self.fail -= 1
            self.refused.set()
            raise StreamClosed(StatusCode.UNAVAILABLE, "away")
        return self

    async def send(self, message):
        self.message = message

    async def half_close(self):
        pass

    async def receive(self):
        received = decode_certificate_request(self.message)
        self.keys.append(received.csr)
        chain = sign_request(
            self.bundle, received.csr, self.identity, received.validity_seconds, self.clock.time()
        )
        return encode_certificate_response(chain)

    async def close(self):
        pass


@pytest.fixture
def given(tmp_path):
    (tmp_path / "token").write_text("a-token\n")
    return settings(tmp_path)


@pytest.fixture
def ca(tmp_path, given):
    return Ca(make_ca(tmp_path), str(given.identity))


@pytest.fixture
async def companion(given, ca):
    """A companion that has its first certificate."""
    prepared = Companion(given, ca, ca.clock, Random(1), look=0.01)
    await prepared.prepare()
    return prepared


@asynccontextmanager
async def running(companion):
    """Run a companion for 30 s at most."""
    task = asyncio.ensure_future(companion.run())
    async with asyncio.timeout(30):
        yield
    await cancel(task)


def secret(directory):
    return json.loads((directory / IDENTITY_FILE).read_text())["resources"][0]["tls_certificate"][
        "certificate_chain"
    ]["inline_string"]


async def test_a_certificate_is_asked_for_with_the_accounts_token(given, ca):
    identity = await request(given.applicant, ca)
    assert ca.asked == [{"authorization": "Bearer a-token", "clusterid": "Kubernetes"}]
    assert identity.roots.strip() == ca.bundle.roots_pem.decode().strip()
    again = await request(given.applicant, ca)
    assert again.key != identity.key


async def test_a_certificate_of_another_account_is_not_taken(given, ca):
    ca.identity = "spiffe://cluster.local/ns/istio-system/sa/default"
    with pytest.raises(CertificateError, match=r"sa/default, not .*sa/istio-eastwest"):
        await request(given.applicant, ca)


async def test_a_missing_token_is_named(tmp_path, given, ca):
    (tmp_path / "token").unlink()
    with pytest.raises(CertificateError, match="the token or the roots cannot be read"):
        await request(given.applicant, ca)
    assert ca.asked == []


def test_a_key_that_does_not_fit_is_not_taken(given, tmp_path):
    bundle = make_ca(tmp_path)
    one, two = identity_of(bundle, given), identity_of(bundle, given)
    with pytest.raises(CertificateError, match="for another key"):
        read_identity(one.chain, two.key, one.roots, given.applicant)


async def test_files_are_written_and_a_restart_uses_them(given, ca, companion, tmp_path):
    assert (tmp_path / BOOTSTRAP_FILE).exists()
    first = secret(tmp_path)
    ca.fail = 1000
    await Companion(given, ca, ca.clock, Random(1)).prepare()
    assert secret(tmp_path) == first
    assert len(ca.asked) == 1


async def test_it_is_renewed_at_half_its_life_with_a_new_key(ca, companion, tmp_path):
    first = secret(tmp_path)
    async with running(companion):
        ca.clock.now += 12 * 3600 + 60
        await until(lambda: secret(tmp_path) != first)
    assert len(set(ca.keys)) == 2


async def test_a_ca_that_is_away_is_asked_again_and_the_old_certificate_stays(
    ca, companion, tmp_path, monkeypatch
):
    first = secret(tmp_path)
    waits = []
    real = asyncio.sleep

    async def quickly(seconds):
        waits.append(seconds)
        await real(0)

    monkeypatch.setattr("peerd.gateway.companion.asyncio.sleep", quickly)
    ca.fail = 9
    ca.clock.now += 13 * 3600
    async with running(companion):
        while secret(tmp_path) == first:
            await real(0.01)
    asked = [wait for wait in waits if wait > 0.5][:9]
    for number, wait in enumerate(asked):
        assert 0.8 * min(150, 2**number) <= wait <= 1.2 * min(150, 2**number)


async def test_new_roots_end_the_wait_for_the_ca(given, ca, monkeypatch):
    monkeypatch.setattr("peerd.gateway.companion._FIRST_RETRY", 1_000.0)
    ca.fail = 1
    preparing = asyncio.ensure_future(Companion(given, ca, ca.clock, Random(1), look=0.01).prepare())
    async with asyncio.timeout(30):
        await ca.refused.wait()
        await asyncio.to_thread(Path(given.roots_file).write_text, ca.bundle.roots_text + "\n")
        await preparing


# -- other roots: make_ca writes those of a new CA into root-cert.pem ------------------------------------


def trusted(directory):
    context = json.loads((directory / "sds" / "trust.yaml").read_text())["resources"][0]["validation_context"]
    validator = context["custom_validator_config"]["typed_config"]
    return str(validator["trust_domains"][0]["trust_bundle"]["inline_string"])


async def test_roots_that_are_added_to_the_file_are_trusted_without_a_new_certificate(
    ca, companion, tmp_path
):
    path = tmp_path / "root-cert.pem"
    old = path.read_text()
    make_ca(tmp_path)
    new = path.read_text()
    path.write_text(old + new)
    async with running(companion):
        await until(lambda: new.strip() in trusted(tmp_path))
    assert old.strip() in trusted(tmp_path)
    assert len(ca.asked) == 1


async def test_a_root_that_is_taken_away_is_trusted_no_longer(ca, companion, tmp_path):
    """A new certificate is requested at once, not after half of the old one's lifetime (D42)."""
    old = trusted(tmp_path)
    ca.bundle = make_ca(tmp_path)  # the CA now has a new root, and root-cert.pem contains only that root
    new = (tmp_path / "root-cert.pem").read_text()
    async with running(companion):
        await until(lambda: old.strip() not in trusted(tmp_path))
        await until(lambda: len(ca.asked) == 2)
    assert trusted(tmp_path).strip() == new.strip()


async def test_a_root_that_only_the_ca_names_is_trusted_after_one_request(ca, companion, tmp_path):
    before = (tmp_path / "root-cert.pem").read_text()
    make_ca(tmp_path)
    after = (tmp_path / "root-cert.pem").read_text()
    async with running(companion):
        await until(lambda: after.strip() in trusted(tmp_path) and len(ca.asked) == 2)
        await asyncio.sleep(0.1)
    assert before.strip() in trusted(tmp_path)
    assert len(ca.asked) == 2


async def test_new_roots_are_trusted_while_the_ca_is_away(ca, companion, tmp_path):
    ca.fail = 1_000
    ca.clock.now += 13 * 3600
    path = tmp_path / "root-cert.pem"
    async with running(companion):
        await until(lambda: len(ca.asked) > 1)
        old = path.read_text()
        make_ca(tmp_path)
        new = path.read_text()
        path.write_text(old + new)
        await until(lambda: new.strip() in trusted(tmp_path))


async def test_a_silent_envoy_does_not_block_the_companion(companion):
    async with asyncio.timeout(30):
        await companion.stop()


@pytest.mark.parametrize(("left", "pause"), [(3600, 1800), (110, 55), (2, 5), (-60, 5)])
async def test_a_certificate_that_arrives_late_in_its_life_is_not_renewed_at_once(given, ca, left, pause):
    """The CA backdates its certificates, or its clock is behind."""
    clock = Turned(time.time())
    clock.now = ca.clock.now + 86_400 - left
    companion = Companion(given, ca, clock, Random(1), look=0.01)
    await companion.prepare()
    async with running(companion):
        clock.now += pause - 1
        await asyncio.sleep(0.1)
        assert len(ca.asked) == 1
        clock.now += 2
        await until(lambda: len(ca.asked) == 2)
