"""Startup with an API server: peerd waits for the server, but stops if the settings are unusable."""

import asyncio
from random import Random

import pytest

from peerd.app.kube import connect, join
from peerd.app.parts import SystemClock
from peerd.kube.base import ApiUnreachableError, Response
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from tests.support.builders.cas import secret, self_signed_files
from tests.support.fakes.fake_apiserver import Scripted, kinds
from tests.support.rigs.virtual import virtual

CONFIG = ServeConfig("kube", "state", cluster_id="east")


async def joined(server, faults=None, config=CONFIG):
    return await join(server.transport(faults), config, SystemClock(), Random(1))


@virtual
async def test_the_lineage_is_the_system_namespaces_uid():
    server = kinds.cluster()
    uid = server.objects("Namespace")["", "istio-system"]["metadata"]["uid"]
    assert [(await joined(server)).lineage for _ in range(2)] == [uid, uid]


@virtual
async def test_a_server_that_is_not_ready_is_waited_for():
    server, faults = kinds.cluster(), Scripted()
    server.storage.empty()
    path = "/api/v1/namespaces"
    for answer in (ApiUnreachableError("refused"), Response(503, b"no"), Response(200, b"<html>")):
        faults.answer(path, answer)
    waiting = asyncio.ensure_future(joined(server, faults))
    await asyncio.sleep(60)
    assert not waiting.done()
    server.put(kinds.namespace("istio-system"))
    assert (await asyncio.wait_for(waiting, 60)).lineage


@virtual
async def test_the_start_waits_as_long_as_the_server_asks():
    server, faults = kinds.cluster(), Scripted()
    faults.answer("/api/v1/namespaces", Response(429, b"later", retry_after=40.0))
    await joined(server, faults)
    assert asyncio.get_running_loop().time() >= 40


@virtual
async def test_a_ca_that_cannot_be_used_stops_the_start():
    server = kinds.cluster()
    server.put(secret("cacerts", {**self_signed_files(), "ca-key.pem": b"x"}))
    with pytest.raises(ConfigError, match=r"Secret/istio-system/cacerts/ca-key.pem: .*correct the Secret"):
        await joined(server)


@virtual
async def test_secrets_are_not_read_if_the_ca_is_in_files_or_belongs_to_istiod():
    """Nothing is read or written (decision D34)."""
    for config in (
        ServeConfig("kube", "state", ca_dir="ca"),
        ServeConfig("kube", "state", mode="addon"),
    ):
        server = kinds.cluster()
        assert (await joined(server, config=config)).ca is None
        assert not any("secrets" in path for _, path, _ in server.requests)


async def test_no_credentials_are_an_error_with_a_fix(tmp_path):
    with pytest.raises(ConfigError, match=r"--source kube: service account of this Pod: .*; run in a Pod"):
        await connect(CONFIG, SystemClock(), Random(1))
    missing = ServeConfig(f"kube:{tmp_path}/none", "state")
    with pytest.raises(ConfigError, match=f"kubeconfig {tmp_path}/none: "):
        await connect(missing, SystemClock(), Random(1))
