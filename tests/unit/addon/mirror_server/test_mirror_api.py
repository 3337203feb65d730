"""The API of the mirrors, over TLS on loopback."""

import asyncio
import json
import shutil
import subprocess
import time

import pytest
from structlog.testing import capture_logs

from peerd import limits
from peerd.addon.mirror_server import api, store
from peerd.addon.mirror_server.kubeconfigs import SecretEntry, kubeconfig, new_credentials
from peerd.addon.mirror_server.peer_state import PeerSyncState
from peerd.model.address import Locality
from peerd.model.mirror import ZTUNNELS, MirrorConfig, MirrorGateway, MirrorNamespace, MirrorPod, MirrorSlice
from tests.support.fakes.mirror_reader import WATCH, MirrorReader, ask, read
from tests.support.waiting import background, until

POD = MirrorPod(("10.0.0.1",), "web", Locality())
STREAM = WATCH | {"sendInitialEvents": "true"}


def pods(*names, record=POD, cluster="west"):
    return [((cluster, "pods", "shop", str(name)), record) for name in names]


class Replica:
    async def start(self, *names, **knowledge):
        self.store, self.knowledge, self.began = store.MirrorStore(), PeerSyncState(**knowledge), []
        self.api = api.MirrorApi(
            "127.0.0.1:0", self.store, lambda _: self.knowledge, lambda *told: self.began.append(told)
        )
        credentials = new_credentials(f"https://{await self.api.start()}", "", time.time())
        self.api.accept([credentials])
        self.config = kubeconfig(SecretEntry("west", "west", credentials))
        await self.store.apply(pods(*names))
        return self

    async def version(self):
        async with ask(self.config, "pods") as answer:
            return (await answer.next())["metadata"]["resourceVersion"]


@pytest.fixture
async def replica(monkeypatch):
    monkeypatch.setattr(api, "_CATCH_UP_TIMEOUT", 0.0)
    monkeypatch.setattr(api, "_SHORTEST_WATCH", 0.0)
    made = []

    async def make(*names, **knowledge):
        made.append(await Replica().start(*names, **knowledge))
        return made[-1]

    yield make
    for one in made:
        await one.api.close(0)


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is missing")
async def test_client_go_takes_the_kubeconfig_although_it_has_no_context(replica, tmp_path):
    (file := tmp_path / "config").write_bytes((await replica("a")).config)
    # Some releases of kubectl put the path of the server before a raw path, and others do not.
    command = ["kubectl", f"--kubeconfig={file}", "get", "--raw"]
    answers = [
        await asyncio.to_thread(subprocess.run, [*command, f"{prefix}/api/v1/pods"], capture_output=True)
        for prefix in ("", "/west/west")
    ]
    (listed,) = (json.loads(answer.stdout) for answer in answers if answer.returncode == 0)
    assert [item["metadata"]["name"] for item in listed["items"]] == ["a"]


@pytest.mark.parametrize(("wrong", "reason"), [({"token": "stolen"}, "token"), ({"method": "POST"}, "read")])
async def test_a_refused_request_is_logged_with_its_address_and_without_its_token(replica, wrong, reason):
    one = await replica("a")
    with capture_logs() as logs:
        async with ask(one.config, "pods", resourceVersion="7", **WATCH) as outdated:
            assert outdated.status == 410
        async with ask(one.config, "pods", **wrong):
            (line,) = logs
    assert (line["event"], line["remote"].partition(":")[0]) == ("caller_refused", "127.0.0.1")
    assert reason in line["reason"]
    assert "stolen" not in str(line)


async def test_a_handshake_with_a_replaced_kubeconfig_is_logged(replica):
    one = await replica("a")
    one.api.accept([])
    with capture_logs() as logs:
        with pytest.raises(OSError):  # noqa: PT011 (an alert or a reset)
            await read(one.config, "pods")
        await until(lambda: logs)
    assert (logs[0]["event"], logs[0]["remote"].partition(":")[0]) == ("client_refused", "127.0.0.1")


@pytest.mark.parametrize("path", ["/api/v1/serviceaccounts", "/apis/apps/v1/namespaces/shop/deployments"])
async def test_another_kind_is_empty_and_its_watch_lasts(replica, path):
    one = await replica("a")
    async with ask(one.config, path, **STREAM) as answer:
        assert answer.status == 400  # client-go then lists
    async with ask(one.config, path) as answer:
        assert (await answer.next())["items"] == []
    async with ask(one.config, path, resourceVersion="1", **WATCH) as answer:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(answer.next(), 0.1)
        assert (answer.status, one.api.readers(), one.began) == (200, {}, [])


async def test_a_watch_follows_only_its_own_peer(replica):
    one = await replica("a", "b")
    async with MirrorReader(one.config) as reader:
        await until(lambda: reader.lists == 6)
        other = MirrorPod(("10.0.0.2",), "web", Locality())
        await one.store.apply(
            pods("a", record=None) + pods("b", "c", record=other) + pods("d", cluster="north")
        )
        await until(lambda: reader.objects["pods"].keys() == {"shop/b", "shop/c"})
        assert reader.objects["pods"]["shop/b"]["status"]["podIP"] == "10.0.0.2"
        assert list(one.api.readers().values()) == [[1] * 6]
    await until(lambda: not one.api.readers())


@pytest.mark.parametrize(
    ("path", "options", "status"),
    [
        ("pods", {"token": "wrong"}, 401),
        ("/version", {"token": "é"}, 401),
        ("/apis/authentication.k8s.io/v1/tokenreviews", {"method": "POST"}, 403),
        *(("pods", {"method": method}, 403) for method in ("POST", "PUT", "PATCH", "DELETE")),
        ("/api/v1/namespaces/shop/serviceaccounts/web", {}, 404),
        ("/api/v1/namespaces/other/pods", {}, 404),
    ],
)
async def test_only_reading_with_the_token_is_allowed(replica, path, options, status):
    async with ask((await replica("a")).config, path, **options) as answer:
        assert (answer.status, (await answer.next())["code"]) == (status, status)


async def test_it_has_what_else_istiod_asks_for(replica):
    one = await replica()
    await one.store.apply([(("west", "gateways", "s", "g"), MirrorGateway("n", (), 15008, "a", ZTUNNELS))])
    assert await read(one.config, "/api/v1/secrets") == {}
    assert await read(one.config, "/api/v1/namespaces/istio-system/configmaps") == {}
    crds = await read(one.config, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
    assert list(crds) == ["gateways.gateway.networking.k8s.io"]
    older = await read(one.config, "/apis/gateway.networking.k8s.io/v1beta1/gateways")
    assert older["s/g"]["apiVersion"] == "gateway.networking.k8s.io/v1beta1"


async def test_a_watch_goes_on_at_another_replica_only_if_that_has_the_same_objects(replica):
    version = await (await replica("a", "b", known_at=100)).version()
    same = await replica("b", "c", "a", is_synced=False)
    await same.store.apply(pods("c", record=None))
    async with ask(same.config, "pods", resourceVersion=version, **WATCH) as answer:
        assert (await answer.next())["type"] == "BOOKMARK"
    assert not same.began
    async with ask((await replica("a")).config, "pods", resourceVersion=version, **WATCH) as answer:
        assert answer.status == 410


@pytest.mark.parametrize("query", [WATCH, STREAM, {}])
@pytest.mark.parametrize("knowledge", [{"is_synced": False}, {"is_connected_elsewhere": True}])
async def test_a_replica_that_knows_less_sends_istiod_elsewhere(replica, query, knowledge):
    newer, older = await replica("a", known_at=100), await replica(known_at=99, **knowledge)
    of_object = (await read(newer.config, "pods"))["shop/a"]["metadata"]["resourceVersion"]
    for version in (await newer.version(), of_object):
        async with ask(older.config, "pods", resourceVersion=version, **query) as answer:
            assert await answer.next() is None if query else answer.status == 429
            assert answer.connection.is_sent_away


@pytest.mark.parametrize("query", [STREAM, {}])
async def test_the_empty_cluster_refuses_its_pods_in_a_way_that_lets_client_go_stop(replica, query):
    """After status 429, a real istiod needed up to 11 s to remove that cluster."""
    async with ask((await replica(is_withheld=True)).config, "pods", **query) as answer:
        assert answer.status == 503


@pytest.mark.parametrize("knowledge", [{"known_at": 100}, {"is_avoided": True}, {"is_synced": True}])
async def test_a_waiting_request_is_served_once_the_replica_knows_enough(replica, knowledge, monkeypatch):
    monkeypatch.setattr(api, "_CATCH_UP_TIMEOUT", 60.0)
    version, one = await (await replica("a", known_at=100)).version(), await replica(is_synced=False)
    waiting = asyncio.ensure_future(read(one.config, "pods", resourceVersion=version))
    assert await read(one.config, "pods", resourceVersion="0") == {}
    assert not waiting.done()
    one.knowledge = PeerSyncState(**{"is_synced": False} | knowledge)
    assert await waiting == {}


@pytest.mark.parametrize("cause", ["stop", "revoked", "unheard"])
async def test_a_watch_ends_without_an_error_so_that_istiod_does_not_wait(replica, cause):
    one = await replica()
    async with ask(one.config, "pods", **STREAM) as answer:
        await answer.next()
        if cause == "stop":
            await one.api.close(1)
        elif cause == "revoked":
            one.api.accept([])
        else:
            one.api.reconnect({"west"})
        assert await answer.next() is None
        assert answer.connection.is_sent_away


async def test_an_object_comes_before_those_that_need_it_and_goes_after_them():
    mirrors, watch = store.MirrorStore(), store.WatchQueue()
    await mirrors.apply(pods("old"))
    with (
        mirrors.watching("west", "pods", watch),
        mirrors.watching("west", "endpointslices", watch),
        mirrors.watching("west", "namespaces", watch),
    ):
        endpoints = ("west", "endpointslices", "shop", "slice"), MirrorSlice("web", (), ())
        namespace = ("west", "namespaces", "", "shop"), MirrorNamespace(())
        await mirrors.apply([*pods("old", record=None), endpoints, *pods("new"), namespace])
        await mirrors.apply([(namespace[0], None), (endpoints[0], None), *pods("new", record=None)])
    names = [json.loads(text)["metadata"]["name"] for _, text in watch.events]
    assert names == ["shop", "new", "slice", "old", "slice", "new", "shop"]


async def test_50000_pods_leave_time_for_other_work(replica):
    one, many, turns = await replica(), pods(*range(50_000)), []

    async def other_work():
        while True:
            turns.append(one.store.count("west"))
            await asyncio.sleep(0)

    async with background(other_work()):
        await one.store.apply(many)
    assert len(set(turns)) > 10


async def test_a_caller_that_does_not_read_loses_its_request(replica, monkeypatch):
    monkeypatch.setattr(api, "MIRROR_SEND_S", limits.MIRROR_SEND_S._replace(value=0.1))
    one, before = await replica(*range(1000)), limits.hits(limits.MIRROR_SEND_S)
    async with ask(one.config, "pods", **STREAM):
        await until(lambda: limits.hits(limits.MIRROR_SEND_S) > before)
        assert not one.api.readers()


async def test_a_reader_that_falls_too_far_behind_lists_again(replica, monkeypatch):
    monkeypatch.setattr(store, "MIRROR_BACKLOG", limits.MIRROR_BACKLOG._replace(value=2))
    one = await replica()
    async with MirrorReader(one.config) as reader:
        await until(lambda: reader.lists == 6)
        await one.store.apply(pods(*range(500)))
        await until(lambda: len(reader.objects["pods"]) == 500)
        assert reader.lists > 6


async def test_requests_over_the_limit_are_told_to_come_back(replica, monkeypatch):
    monkeypatch.setattr(api, "MIRROR_REQUESTS", limits.MIRROR_REQUESTS._replace(value=1))
    one = await replica()
    async with ask(one.config, "pods", **STREAM), ask(one.config, "nodes") as second:
        assert second.status == 429


@pytest.mark.parametrize("name", ["istio", "istio-1-31"])
async def test_each_revision_finds_the_mesh_configuration_under_its_own_name(replica, name):
    one, path = await replica(), "/api/v1/namespaces/istio-system/configmaps"
    await one.store.apply([(("west", "configmaps", "istio-system", "istio"), MirrorConfig("corp.example"))])
    found = await read(one.config, path, fieldSelector=f"metadata.name={name}")
    assert "corp.example" in found[f"istio-system/{name}"]["data"]["mesh"]
