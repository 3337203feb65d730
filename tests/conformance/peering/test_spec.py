"""The specification is complete: a client written only from it can sync, update and resume.

`spec_client.py` imports nothing of peerd. The server is peerd's.
"""

import ast
import asyncio
from pathlib import Path

import pytest

from peerd.model.federation import FederationScope
from tests.conformance.peering import spec_client as spec
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import renamed, service, workload


@pytest.fixture
async def west(new_peer):
    cluster = new_peer("west")
    await cluster.start(service("reviews", 3), service("ratings"))
    return cluster


class Dial:
    def __init__(self, root):
        self.authority = Authority("east", root)
        self.open = []

    async def __call__(self, cluster, uri="spiffe://cluster.local/ns/istio-system/sa/peerd"):
        host, _, port = cluster.address.rpartition(":")
        material = self.authority.leaf(uri)
        connection = await spec.Connection.open(
            host, int(port), material.certificate_chain, material.private_key, material.roots
        )
        self.open.append(connection)
        return connection

    async def synced(self, cluster, *words, **fields):
        client = spec.SpecClient(*(words or ("east", "one")), **fields)
        client.start(await self(cluster))
        await client.sync()
        return client


@pytest.fixture
async def dial(root):
    dialer = Dial(root)
    yield dialer
    for connection in dialer.open:
        await connection.close()


def test_the_client_shares_no_code_with_peerd():
    tree = ast.parse(Path(spec.__file__).read_text())
    imported = {
        alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names
    } | {node.module or "" for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert not [name for name in imported if name.split(".")[0] in {"peerd", "tests"}]


async def test_it_syncs_and_reads_what_the_document_promises(west, dial):
    connection = await dial(west)
    assert connection.uris() == ["spiffe://cluster.local/ns/istio-system/sa/peerd"]
    client = spec.SpecClient("east", "one")
    client.start(connection)
    await client.sync()
    assert client.order[0] == spec.PEER_INFO
    assert set(client.held[spec.SERVICES].versions) == {"shop/reviews", "shop/ratings"}
    summary = spec.fields(spec.fields(client.held[spec.SERVICES].payloads["shop/reviews"])[1][0])
    assert spec.string(summary, 3) == "reviews.shop.mesh.internal"
    info = spec.fields(client.held[spec.PEER_INFO].payloads["self"])
    assert (spec.string(info, 1), spec.string(info, 4)) == ("west", west.lineage)
    assert set(client.held[spec.SEGMENTS].versions) == {"default"}
    assert client.held[spec.WORKLOADS].versions == {}
    assert all(version.startswith(f"{west.epoch}/") for version in client.system_versions)


async def test_updates_and_removals_follow(west, dial):
    client = await dial.synced(west)
    before = dict(client.held[spec.SERVICES].versions)
    west.service.commit([("shop/reviews", service("reviews", 9)), ("shop/ratings", None)])
    response = await client.step()
    assert (set(response.resources), response.removed) == ({"shop/reviews"}, ["shop/ratings"])
    assert client.held[spec.SERVICES].versions["shop/reviews"] != before["shop/reviews"]


async def test_changes_wait_for_the_answer_and_are_merged(west, dial):
    client = spec.SpecClient("east", "one")
    connection = await dial(west)
    client.start(connection)
    await client.sync()
    west.service.commit([("shop/reviews", service("reviews", 4))])
    held_back = spec.Response.parse(await connection.receive(client._stream))
    for healthy in range(5, 9):
        west.service.commit([("shop/reviews", service("reviews", healthy))])
    connection.send(client._stream, spec.request(spec.SERVICES, nonce=held_back.nonce))
    response = await client.step()
    capacity = spec.fields(response.resources["shop/reviews"][1])[2][0]
    assert spec.fields(capacity)[3] == [8]


async def test_a_resume_transfers_only_differences(west, dial):
    client = await dial.synced(west)
    held = dict(client.held[spec.SERVICES].versions)
    client.transcript.clear()
    client.start(await dial(west))
    await client.sync()
    assert client.held[spec.SERVICES].versions == held
    for end in ("client", "server"):
        assert sum(len(message) for who, message in client.transcript if who == end) <= 1024

    await dial.open[-1].close()
    west.service.commit([("shop/new", service("new")), ("shop/ratings", None)])
    client.start(await dial(west))
    responses = []
    while set(client.order) != set(spec.ALL_TYPES):
        responses.append(await client.step())
    moved = [r for r in responses if r.type_url == spec.SERVICES]
    assert moved[0].sync is not None
    assert moved[0].sync[0] == spec.VERSIONS_WANTED
    assert not moved[0].resources
    assert {name for r in moved for name in r.resources} == {"shop/new"}
    assert [name for r in moved for name in r.removed] == ["shop/ratings"]


async def test_a_lineage_of_another_cluster_is_no_match(west, dial):
    client = await dial.synced(west)
    client.lineage = "another"
    client.start(await dial(west))
    states = set()
    while set(client.order) != set(spec.ALL_TYPES):
        response = await client.step()
        if response.type_url == spec.SERVICES and response.sync is not None:
            states.add(response.sync[0])
    assert states == {spec.VERSIONS_WANTED, spec.COMPLETE}
    assert client.lineage == west.lineage


async def test_a_partial_refusal_is_remembered_and_sent_again_with_the_next_stream(west, dial):
    client = spec.SpecClient("east", "one")
    client.start(await dial(west))
    while set(client.order) != set(spec.ALL_TYPES):
        await client.step(refuse={"shop/ratings": "not today"})
    assert set(client.held[spec.SERVICES].versions) == {"shop/reviews"}
    client.start(await dial(west))
    await client.sync()
    assert set(client.held[spec.SERVICES].versions) == {"shop/reviews", "shop/ratings"}


async def test_large_exports_come_in_several_messages_and_one_sync(dial, new_peer):
    west = new_peer("west")
    fat = tuple(f"spiffe://cluster.local/ns/shop/sa/{'x' * 40}{n}" for n in range(100))
    await west.start(*(service(f"s{number}", identities=fat) for number in range(400)))
    client = spec.SpecClient("east", "one")
    client.start(await dial(west))
    messages = 0
    while set(client.order) != set(spec.ALL_TYPES):
        response = await client.step()
        messages += response.type_url == spec.SERVICES
    assert messages > 2
    assert len(client.held[spec.SERVICES].versions) == 400
    assert max(len(message) for _, message in client.transcript) < 4 << 20


async def test_heartbeats_are_answered_while_nobody_reads_the_data(dial, new_peer):
    west = new_peer("west")
    fat = tuple(f"spiffe://cluster.local/ns/shop/sa/{'x' * 40}{n}" for n in range(100))
    await west.start(*(service(f"s{number}", identities=fat) for number in range(800)))
    connection = await dial(west)
    client = spec.SpecClient("east", "one")
    data = connection.start(spec.DATA, client.metadata)
    connection.hold.add(data)
    connection.send(data, spec.request(spec.SERVICES, subscribe=True))
    beats = connection.start(spec.BEATS, client.metadata)
    for sequence in range(1, 20):
        connection.send(beats, b"\x08" + spec.varint(sequence))
        answer = await asyncio.wait_for(connection.receive(beats), 30)
        assert spec.fields(answer) == {1: [sequence]}


async def test_an_unknown_type_gets_one_empty_answer(west, dial):
    connection = await dial(west)
    client = spec.SpecClient("east", "one")
    stream = connection.start(spec.DATA, client.metadata)
    connection.send(stream, spec.request("type.googleapis.com/of.the.Future", subscribe=True))
    response = spec.Response.parse(await connection.receive(stream))
    assert (response.type_url, response.resources) == ("type.googleapis.com/of.the.Future", {})


async def test_services_of_a_segment_are_for_that_segment(dial, new_peer):
    west = new_peer("west")
    west.info = renamed(west.info, segment="blue", segment_domain="blue.internal")
    await west.start(service("open"), service("closed", scope=FederationScope.SEGMENT))
    for segment, expected in (("", {"shop/open"}), ("blue", {"shop/open", "shop/closed"})):
        client = await dial.synced(west, "east", f"one{segment}", segment)
        assert set(client.held[spec.SERVICES].versions) == expected
        assert set(client.held[spec.SEGMENTS].versions) == {"blue"}


async def test_workloads_are_for_a_dialler_on_the_same_network(west, dial):
    """Other diallers get no workloads."""
    one, two = workload("west", 1), workload("west", 2)
    west.export((one.uid, one), (two.uid, two))
    for network in ("", "east-net"):
        stranger = await dial.synced(west, "east", f"one{network}", network=network)
        assert stranger.held[spec.WORKLOADS].versions == {}
    client = await dial.synced(west, "north", "one", network="west-net")
    assert set(client.held[spec.WORKLOADS].versions) == {one.uid, two.uid}
    address = spec.fields(client.held[spec.WORKLOADS].payloads[one.uid])
    assert list(address) == [1], "the payload is an istio.workload.Address with a Workload"
    three = workload("west", 3)
    west.export((two.uid, None), (three.uid, three))
    response = await client.step()
    assert (set(response.resources), response.removed) == ({three.uid}, [two.uid])
    client.transcript.clear()
    client.start(await dial(west))
    await client.sync()
    for end in ("client", "server"):
        assert sum(len(message) for who, message in client.transcript if who == end) <= 1024


@pytest.mark.parametrize(
    ("metadata", "code", "words"),
    [
        (
            {"peering-versions": "2,3"},
            9,
            "cluster east supports version 2, 3, but this cluster supports version 1",
        ),
        ({"peering-versions": ""}, 3, "peering-versions"),
        ({"peering-cluster": ""}, 3, "peering-cluster"),
        ({"peering-instance": ""}, 3, "peering-instance"),
        ({"peering-instance": "x" * 300}, 3, "longer than 253"),
    ],
)
@pytest.mark.parametrize("method", [spec.DATA, spec.BEATS])
async def test_refusals_follow_the_specification(  # noqa: PLR0917 (the table's columns)
    west, dial, metadata, code, words, method
):
    connection = await dial(west)
    asked = {**spec.SpecClient("east", "one").metadata, **metadata}
    stream = connection.start(method, {key: value for key, value in asked.items() if value})
    with pytest.raises(spec.Ended) as ended:
        await connection.receive(stream)
    assert ended.value.code == code
    assert words in ended.value.message


async def test_an_identity_that_is_not_accepted_is_refused_as_written(west, dial):
    connection = await dial(west, "spiffe://cluster.local/ns/shop/sa/reviews")
    stream = connection.start(spec.DATA, spec.SpecClient("east", "one").metadata)
    with pytest.raises(spec.Ended) as ended:
        await connection.receive(stream)
    assert ended.value.code == 7
    assert "spiffe://cluster.local/ns/shop/sa/reviews is not a control plane" in ended.value.message
    assert "sa/peerd" not in ended.value.message


async def test_without_a_certificate_there_is_no_connection(west, root):
    host, _, port = west.address.rpartition(":")
    connection = await spec.Connection.open(host, int(port), None, b"", root.pem)
    stream = connection.start(spec.DATA, spec.SpecClient("east", "one").metadata)
    with pytest.raises(spec.Ended) as ended:
        await connection.receive(stream)
    assert ended.value.code == 14
    await connection.close()


async def test_the_newest_stream_of_an_instance_wins(west, dial):
    old, new = spec.SpecClient("east", "one"), spec.SpecClient("east", "one")
    connection = await dial(west)
    old.start(connection)
    await old.sync()
    new.start(await dial(west))
    await new.sync()
    with pytest.raises(spec.Ended) as ended:
        await old.step()
    assert ended.value.code == 10


async def test_a_shutdown_on_purpose_ends_with_ok(west, dial):
    client = await dial.synced(west)
    west.service.drain()
    with pytest.raises(spec.Ended) as ended:
        await client.step()
    assert ended.value.code == 0
