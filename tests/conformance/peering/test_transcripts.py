"""Both sides still understand recordings of earlier versions of the protocol."""

import base64
import json
from pathlib import Path

import msgspec
import pytest

from peerd.model.federation import PeerInfo
from peerd.model.kube.meta import ObjectKey
from peerd.model.resource import ADDRESS, FEDERATED_SERVICE
from peerd.model.steps import run_to_end
from peerd.peering.core.importer import Importer
from peerd.peering.core.messages import Hello
from peerd.peering.core.session import PeerSession
from peerd.peering.core.validation import LocalCluster
from peerd.xds.core.messages import parse_delta_request
from tests.conformance.peering import spec_client as spec
from tests.support.builders.mesh_certs import Authority
from tests.support.rigs.peering import PeeringCluster, service, workload

TRANSCRIPTS = Path(__file__).parent / "transcripts"
# The recordings in which the dialler was on the server's network.
FLAT = {"1-flat"}
VERSIONS = sorted(path.name for path in TRANSCRIPTS.iterdir())


def load(version, name):
    lines = json.loads((TRANSCRIPTS / version / f"{name}.json").read_text())
    return [(line["from"], base64.b64decode(line["bytes"])) for line in lines]


class Replayed:
    """The current dialling side, which gets the messages of a recorded server."""

    def __init__(self):
        self.key = ObjectKey("istio-system", "peer-west")
        self.importer = Importer(LocalCluster("east", "istio-system", "east"), lambda changes: None)
        gateway = PeeringCluster("east", Authority("root")).gateway("192.0.2.1:15012")
        self.importer.configure(self.key, msgspec.structs.replace(gateway, key=self.key), 0.0)

    def stream(self, messages):
        session = PeerSession(Hello("east", "one"), "istio-system", self.importer.resume_state(self.key))
        run_to_end(session.prepare())
        session.open()
        for end, message in messages:
            if end == "server":
                delivery = run_to_end(session.receive(message))
                refused = self.importer.put(self.key, delivery.type_url, delivery.puts)
                settled = session.settle(delivery, refused)
                self.importer.remove(self.key, delivery.type_url, (*delivery.removed, *settled.swept))
                assert not refused
        return session

    def names(self, type_url):
        return set(self.importer.resume_state(self.key).versions.get(type_url, ()))


@pytest.mark.parametrize("version", VERSIONS)
def test_todays_dialler_understands_what_the_recorded_server_says(version):
    """Replays three streams: a first sync with updates, a resume without changes, a resume with changes."""
    replayed = Replayed()
    replayed.importer.set_network("west-net")
    first = load(version, "first")
    # Remove the update that was refused in the recording. The next streams assume that it was not applied.
    del first[next(at for at, (_, message) in enumerate(first) if b"not today" in message) - 1]
    assert replayed.stream(first).in_sync
    assert replayed.names(FEDERATED_SERVICE) == {"shop/reviews", "shop/details"}
    assert replayed.names(ADDRESS) == (pods(1, 3) if version in FLAT else set())
    info = replayed.importer.counts(replayed.key).info
    assert isinstance(info, PeerInfo)
    assert (info.cluster, info.network) == ("west", "west-net")
    assert replayed.stream(load(version, "resume")).in_sync
    assert replayed.names(FEDERATED_SERVICE) == {"shop/reviews", "shop/details"}
    assert replayed.stream(load(version, "difference")).in_sync
    assert replayed.names(FEDERATED_SERVICE) == {"shop/reviews", "shop/new"}
    assert replayed.names(ADDRESS) == (pods(1, 4) if version in FLAT else set())


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("name", ["first", "resume", "difference"])
async def test_todays_server_understands_what_the_recorded_dialler_says(version, name, new_peer, root):
    """The current server gives the recorded answers.

    The recorded requests are sent with this server's nonces. Resource types are independent, so responses of
    different types may come in another order.
    """
    west = new_peer("west")
    await west.start(
        *{
            "first": (service("reviews", 3), service("ratings"), service("details", 2)),
            "resume": (service("reviews", 9), service("details", 2)),
            "difference": (service("reviews", 9), service("new")),
        }[name]
    )
    before = {"first": (1, 2), "resume": (1, 3), "difference": (1, 4)}[name]
    west.export(*((each.uid, each) for each in (workload("west", number) for number in before)))
    material = Authority("east", root).leaf()
    host, _, port = west.address.rpartition(":")
    connection = await spec.Connection.open(
        host, int(port), material.certificate_chain, material.private_key, material.roots
    )
    network = "west-net" if version in FLAT else ""
    stream = connection.start(spec.DATA, spec.SpecClient("east", "one", network=network).metadata)
    nonces = {}
    two, three = workload("west", 2), workload("west", 3)
    updates = iter(
        [
            lambda: west.service.commit([("shop/reviews", service("reviews", 9)), ("shop/ratings", None)]),
            lambda: west.service.commit([("shop/details", service("details", 5))]),
            lambda: west.export((two.uid, None), (three.uid, three)),
        ]
    )
    complete = 0
    early = []  # responses that arrived earlier than in the recording
    for end, message in load(version, name):
        if end == "client":
            connection.send(stream, renonced(message, nonces))
            continue
        recorded = spec.Response.parse(message)
        if complete == len(spec.ALL_TYPES):
            next(updates)()
        while all(response.type_url != recorded.type_url for response in early):
            early.append(spec.Response.parse(await connection.receive(stream)))
        live = early.pop([response.type_url for response in early].index(recorded.type_url))
        nonces[recorded.nonce] = live.nonce
        assert set(live.resources) == set(recorded.resources)
        assert live.removed == recorded.removed
        assert (live.sync is None) == (recorded.sync is None)
        if live.sync is not None and recorded.sync is not None:
            assert live.sync[0] == recorded.sync[0]
            complete += live.sync[0] == spec.COMPLETE
    await connection.close()


def pods(*numbers):
    return {workload("west", number).uid for number in numbers}


def renonced(message, nonces):
    request = parse_delta_request(message)
    if not request.nonce:
        return message
    top = spec.fields(message)
    parts = [
        spec.text(number, nonces[request.nonce] if number == 6 else value)
        for number, values in sorted(top.items())
        for value in values
        if isinstance(value, bytes)
    ]
    return b"".join(parts)
