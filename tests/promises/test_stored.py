"""The state directory, generated objects and debug pages of release 0.1.0 are still compatible."""

import json
import shutil
from pathlib import Path
from time import time as now

import aiohttp
import pytest

from peerd.identity import local_tokens
from peerd.model.address import ip_text
from tests.support.fake_objects import FakeObjects
from tests.support.generated_objects import NOBODY, NORTH, Process, endpoints, entry, puts
from tests.support.peerds import Cluster
from tests.support.ports import unused_ports

HERE = Path(__file__).parent
RELEASED = json.loads((HERE / "released.json").read_text())
STATE = HERE / "state-1"


@pytest.fixture
async def east(tmp_path, certificates):
    """Run the current peerd on a state directory of 0.1.0. The cluster's only peer is unreachable."""
    cluster = Cluster("east", tmp_path / "east", certificates, unused_ports(1)[0])
    cluster.delete("system")
    for manifest in (STATE / "manifests").iterdir():
        text = manifest.read_text().replace("PEER_PORT", str(unused_ports(1)[0]))
        cluster.write(manifest.stem, text)
    cluster.state.mkdir(mode=0o700)
    for name in ("allocations", "imports", "takeovers", "lineage", "replica"):
        shutil.copy(STATE / name, cluster.state)
    await cluster.start()
    yield cluster
    await cluster.close()


async def test_a_released_state_directory_is_read_completely(east):
    ztunnel = await east.ztunnel()
    served = {
        name: sorted(ip_text(each.address) for each in service.addresses)
        for name, service in ztunnel.services.items()
        if name.endswith(".mesh.internal")
    }
    assert served == json.loads((STATE / "addresses.json").read_text())
    assert "books/reviews.books.svc.cluster.local" in ztunnel.services, "the takeover must be restored"
    assert (await debug(east, "overview"))["lineage"] == (STATE / "lineage").read_text().strip()


async def test_debug_pages_keep_their_fields(east):
    east.write(
        "bad", "apiVersion: v1\nkind: Service\nmetadata: {name: a, namespace: b}\nspec: {selector: 5}\n"
    )
    await east.ztunnel()
    while not await debug(east, "diagnostics"):
        pass
    for route, released in RELEASED["routes"].items():
        page = route.removeprefix("/debug").strip("/")
        now = set(paths(await debug(east, page)))
        assert set(released) <= now, f"{route} lacks {sorted(set(released) - now)}"


async def test_metrics_keep_their_names(east):
    async with aiohttp.ClientSession() as session, session.get(url(east, "metrics")) as response:
        text = await response.text()
    only_with_an_api_server = {
        "peerd_api_requests_total", "peerd_events_total", "peerd_istiod_flags_wrong",
        "peerd_leftover_secrets", "peerd_writes", "peerd_writes_pending",
    }  # fmt: skip
    for name in set(RELEASED["metrics"]) - only_with_an_api_server:
        assert name.removesuffix("_total") in text, name


async def test_released_generated_objects_are_recognised():
    api = FakeObjects()
    for each in json.loads((HERE / "generated-1.json").read_text()):
        api.put(each["plural"], each["object"])
    before = sorted(name for _, _, name in api.objects)
    process = Process(api)
    process.kept.update(puts(entry(), endpoints(), endpoints(NORTH)))
    process.kept.start(NOBODY)
    await process.settle()
    assert process.names() == before

    successor = Process(api)
    successor.kept.start(NOBODY)
    await successor.settle()
    assert successor.names() == []


def url(cluster, path):
    return f"http://{cluster.bound['--http-addr']}/{path}"


async def debug(cluster, page):
    token = local_tokens.service_account_token(cluster._issuer, "istio-system", "default", now())
    headers = {"Authorization": f"Bearer {token}"}
    async with (
        aiohttp.ClientSession(headers=headers) as session,
        session.get(url(cluster, f"debug/{page}".rstrip("/"))) as response,
    ):
        assert response.status == 200, await response.text()
        return json.loads(await response.text())


def paths(value, before=""):
    """Return the path of each field, such as `peers.state`. Keys that are type URLs become `<type>`."""
    if isinstance(value, dict):
        for key, inner in value.items():
            name = "<type>" if key.startswith("type.googleapis") else key
            yield before + name
            yield from paths(inner, f"{before}{name}.")
    elif isinstance(value, list):
        for inner in value:
            yield from paths(inner, before)
