"""Who loses access by an upgrade, and which ways in `unlink` leaves open."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from peerd.model.audience import KnownCluster
from peerd.model.keys import IMPORTERS, LINKED_FROM, NETWORK, SIDECAR_PORT
from peerd.operate.install.callers import check_callers
from peerd.operate.links import Link, Side
from peerd.operate.lost_access import lost_access
from peerd.operate.overview import Certificate, Certificates, GatewayPart
from peerd.operate.ways_in import ways_in
from tests.support.builders import cards
from tests.support.builders.audiences import key_of
from tests.support.builders.kube_objects import kube_object


class Cluster:
    """Its peerd is from before the rule of linked clusters, unless *page* has `linked_from`."""

    def __init__(self, name, links=(), *, connected=(), annotations=None, arguments=(), network="", **page):
        self.context, self.option = name, f"--context {name}"
        self.client, self.connected = self, set(connected)
        self.issuers = {peer: key_of(peer) for peer in links}
        self._namespace = kube_object("Namespace", "istio-system", annotations=annotations)
        self._deployment = {"spec": {"template": {"spec": {"containers": [{"args": list(arguments)}]}}}}
        trees = {
            peer: kube_object("Gateway", peer, "istio-system", labels={NETWORK: network}) for peer in links
        }
        overview = cards.overview(name, certificates=Certificates((Certificate(key_of(name)),)), **page)
        self.side = Side(self, overview, tuple(Link(tree, peer) for peer, tree in trees.items()))

    async def get(self, *_):
        return self._namespace

    async def list(self, *_, **__):
        return [self._deployment]


@pytest.fixture(autouse=True)
def _pages(monkeypatch):
    async def side(cluster):
        return cluster.side

    async def connected(side):
        return side.cluster.connected

    async def rows(cluster):
        return [
            SimpleNamespace(cluster=peer, admitted_issuers=(ca,), peer_network="")
            for peer, ca in cluster.issuers.items()
        ]

    monkeypatch.setattr("peerd.operate.lost_access.read_side", side)
    monkeypatch.setattr("peerd.operate.lost_access.connected_clusters", connected)
    monkeypatch.setattr("peerd.operate.ways_in.PEERS", SimpleNamespace(read=rows))


@pytest.mark.parametrize(
    ("west", "losing"),
    [
        ({}, {"north": True, "south": False}),
        ({"annotations": {LINKED_FROM.name: f"north={key_of('north')}"}}, {"south": False}),
        ({"arguments": ["--linking=automatic", "--linking-allow=south=example.com"]}, {"north": True}),
        ({"arguments": ["--linking=automatic"]}, {}),
        ({"annotations": {IMPORTERS.name: "*"}}, {}),
        ({"links": ()}, {}),
        ({"linked_from": ()}, {}),
    ],
)
@pytest.mark.provokes("UpgradeRefusesCluster")
async def test_the_callers_without_a_link_back_are_found_by_their_links_and_their_streams(west, losing):
    """North's link is down, and south is not named."""
    called = Cluster("west", **{"links": ["east"], "connected": ["east", "south"]} | west)
    found = await lost_access([called, Cluster("east", ["west"]), Cluster("north", ["west"])])
    assert {each.caller: each.side is not None for each in found} == losing
    assert all(each.called is called.side and each.warning.code == "UpgradeRefusesCluster" for each in found)


@pytest.mark.parametrize(
    ("listed", "problems", "warnings"), [(None, 1, 0), ("none", 0, 1), (f"north={key_of('north')}", 0, 0)]
)
def test_install_stops_until_the_operator_has_decided_about_a_caller(monkeypatch, listed, problems, warnings):
    west = Cluster("west", ["east"], connected=["north"], annotations=listed and {LINKED_FROM.name: listed})
    monkeypatch.setattr("peerd.operate.install.callers.open_clusters", lambda *_: nullcontext([west]))
    found = SimpleNamespace(problems=[], warnings=[], wanted=SimpleNamespace(namespace="istio-system"))
    check_callers(found, SimpleNamespace(context="west", kubeconfig=None, items=lambda *_: ["peerd"]))
    assert (len(found.problems), len(found.warnings)) == (problems, warnings)
    assert all("link --from ITS_CONTEXT --to west" in text for text in found.problems + found.warnings)
    assert all(f"{LINKED_FROM}=none" in text for text in found.problems)


SIDECARS = GatewayPart(sidecar_port=15443)


@pytest.mark.parametrize(
    ("west", "causes"),
    [
        ({}, []),
        ({"linked_from": None}, ["upgrade it"]),
        ({"annotations": {IMPORTERS.name: "*"}}, ["admits every cluster"]),
        ({"annotations": {IMPORTERS.name: f"east,north={key_of('north')}"}}, ["remove it from"]),
        ({"annotations": {IMPORTERS.name: "east,north"}, "gateway": SIDECARS}, []),
        ({"annotations": {IMPORTERS.name: "east", SIDECAR_PORT.name: "open"}, "gateway": SIDECARS}, ["TLS"]),
        ({"gateway": SIDECARS, "network": "west-net"}, ["TLS listener", "port 15008"]),
        ({"linked_from": (KnownCluster("south", key_of("north")),)}, ["same CA as south"]),
        ({"shares": "east"}, ["same CA as east"]),
        ({"shares": "west"}, ["same CA as west"]),
    ],
)
async def test_unlink_names_each_way_in_that_stays(west, causes):
    fields = {"linked_from": (), "importers": ("east", "north")} | west
    twin = fields.pop("shares", "north")
    cluster = Cluster("west", ["east", "north"], **fields)
    cluster.issuers["north"] = key_of(twin)
    lines = await ways_in(cluster.side, "north", {"istio-system/north"})
    assert [cause in line for cause, line in zip(causes, lines, strict=True)] == [True] * len(causes)
