"""The CA in a Secret: peerd finds it or creates it once, follows its changes, and never loses it."""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from random import Random

import pytest
from structlog.testing import capture_logs

from peerd.identity.ca_bundle import BundleError
from peerd.identity.ca_watch import follow
from peerd.kube.resources import OPERATOR_CA, SELF_SIGNED_CA
from peerd.kube.watched_server import WatchedServer
from peerd.model.keys import GENERATED_LABEL
from peerd.standalone.ca_secret import _changed, open_ca
from tests.support.builders.cas import NOW, Turned, secret, self_signed_files
from tests.support.fakes.fake_apiserver import kinds
from tests.support.rigs.virtual import virtual
from tests.support.waiting import cancel


async def opened(server):
    transport = server.transport()
    return await open_ca(WatchedServer(transport, "istio-system", Random(1)), "east", Turned())


class Watched:
    def __init__(self, ca):
        self.ca = ca
        self.changes, self.faults = [], []

    @property
    def roots(self):
        return [each.roots_pem for each in self.changes]


@asynccontextmanager
async def watched(server):
    watch = Watched(await opened(server))
    task = asyncio.ensure_future(watch.ca.watch(watch.changes.append, watch.faults.append))
    await asyncio.sleep(1)
    yield watch
    assert not task.done(), task
    await cancel(task)


async def write(server, name, files):
    server.put(secret(name, files))
    await asyncio.sleep(1)


@virtual
async def test_the_operators_secret_comes_first():
    server = kinds.cluster()
    of_operator, of_peerd = self_signed_files(), self_signed_files()
    server.put(secret(OPERATOR_CA, of_operator))
    server.put(secret(SELF_SIGNED_CA, of_peerd))
    assert (await opened(server)).bundle.roots_pem == of_operator["root-cert.pem"]
    server.delete("Secret", "istio-system", OPERATOR_CA)
    assert (await opened(server)).bundle.roots_pem == of_peerd["root-cert.pem"]


def test_the_age_of_a_secret_is_that_of_its_last_write():
    """A rotation's waiting time starts at that write, even after a restart."""
    times = [{"manager": "kubectl", "time": f"2026-01-0{day}T00:00:00Z"} for day in (3, 2)]
    metadata = {"creationTimestamp": "2026-01-01T00:00:00Z", "managedFields": times}
    assert _changed({"metadata": metadata}) == datetime(2026, 1, 3, tzinfo=UTC).timestamp()
    assert _changed({}) == 0.0


@virtual
async def test_without_a_secret_one_of_all_replicas_creates_a_root():
    """peerd uses istiod's Secret, so that istiod can take the root over. An uninstall keeps the Secret."""
    server = kinds.cluster()
    cas = await asyncio.gather(*(opened(server) for _ in range(8)))
    assert len([path for method, path, _ in server.requests if method == "POST"]) == 8
    cas.append(await opened(server))
    assert len({each.bundle.roots_text for each in cas}) == 1
    assert not cas[0].bundle.intermediates
    ((key, tree),) = server.objects("Secret").items()
    assert key == ("istio-system", SELF_SIGNED_CA)
    assert tree["type"] == "istio.io/ca-root"
    assert GENERATED_LABEL not in tree["metadata"].get("labels", {})


@virtual
async def test_an_invalid_secret_stops_the_start():
    server = kinds.cluster()
    server.put(secret(OPERATOR_CA, {"ca-cert.pem": b"x"}))
    with pytest.raises(BundleError, match=r"Secret/istio-system/cacerts: ca-key\.pem"):
        await opened(server)
    server.put(secret(OPERATOR_CA, {}) | {"data": {"ca-cert.pem": "%"}})
    with pytest.raises(BundleError, match="not base64"):
        await opened(server)


@virtual
async def test_a_new_ca_is_used_at_once():
    server = kinds.cluster()
    server.put(secret(OPERATOR_CA, self_signed_files()))
    async with watched(server) as watch:
        assert watch.changes == []
        rotated = self_signed_files()
        await write(server, OPERATOR_CA, rotated)
        assert watch.roots == [rotated["root-cert.pem"]]
        assert watch.ca.bundle is watch.changes[0]


@virtual
async def test_an_invalid_change_is_reported_and_the_last_valid_ca_stays_in_use():
    server = kinds.cluster()
    valid = self_signed_files()
    server.put(secret(OPERATOR_CA, valid))
    async with watched(server) as watch:
        await write(server, OPERATOR_CA, {**valid, "root-cert.pem": b"rubbish"})
        assert "root-cert.pem" in watch.ca.problem
        assert watch.faults == [watch.ca.problem]
        server.delete("Secret", "istio-system", OPERATOR_CA)
        await asyncio.sleep(1)
        assert "is gone" in watch.ca.problem
        assert watch.ca.bundle.roots_pem == valid["root-cert.pem"]
        await write(server, OPERATOR_CA, valid)
        assert (watch.ca.problem, watch.changes) == ("", [])


@virtual
async def test_an_operators_secret_that_appears_later_is_only_reported():
    server = kinds.cluster()
    async with watched(server) as watch:
        before = watch.ca.bundle
        await write(server, OPERATOR_CA, self_signed_files())
        assert watch.ca.bundle is before
        assert "Secret/istio-system/cacerts: appeared" in watch.faults[-1]


@virtual
async def test_certificates_that_expire_soon_are_logged_daily():
    server = kinds.cluster()
    server.put(secret(OPERATOR_CA, self_signed_files(NOW - 3640 * 86_400.0)))
    with capture_logs() as logs:
        following = asyncio.ensure_future(follow(await opened(server), Turned(), print))
        await asyncio.sleep(86_400 * 2.5)
        await cancel(following)
    texts = [line["problem"] for line in logs if line["event"] == "certificate_ends_soon"]
    assert len(texts) == 3
    assert "expires in" in texts[0]
