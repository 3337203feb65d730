"""The views of a name and of a peer, the last changes, and missing ztunnels, on derived clusters."""

from http import HTTPStatus

import msgspec
import pytest

from peerd import limits
from peerd.derive.commit import Commit
from peerd.model.federation import PeerState
from peerd.model.mode import RunMode
from peerd.model.routing import CallShare, ClusterShare, Reason
from peerd.observe.page.history import History
from peerd.observe.page.pages import Pages
from peerd.observe.page.verdicts import Paths
from peerd.status.gateway_conditions import Path, PathFacts
from tests.support.builders import kube_objects
from tests.support.builders.page_facts import NOW, peer, snapshot, stream
from tests.support.oracles.html_page import read_page
from tests.support.rigs.clusters import Cluster, gone, pod, put, remote_gateway, service, system
from tests.support.rigs.compared import policy
from tests.support.rigs.explained import store_of
from tests.support.rigs.worlds import finish
from tests.unit.derive.builders import GLOBAL, NAME

LINK = "istio-system/west"
HOSTILE = "<script>alert(1)</script>\"'\u202e\x1b[31m"
REVIEWS = service("reviews", GLOBAL)
OURS = pod("reviews-1", "reviews", "10.1.0.1", node="n1")
ZTUNNEL = pod("ztunnel-a", "ztunnel", "10.1.9.1", namespace="istio-system", ambient=False, node="n1")


def linked_peer(state=PeerState.LIVE, error="", **counts):
    west = peer("west", state, error, **counts)
    return msgspec.structs.replace(west, key=type(west.key).parse(LINK))


class Rig:
    """East, which imports `reviews` from west."""

    def __init__(self, *objects):
        link = remote_gateway("west", "west", "198.51.100.20")
        self.east = Cluster("east", [system("east"), link, *objects])
        theirs = [system("west"), REVIEWS, pod("far", "reviews", "10.2.0.1")]
        self.east.pull("west", Cluster("west", theirs))
        self.now = NOW
        self.history = History(self, "east", self.east.world.served_names)
        self.history.committed(Commit(1, federation=tuple(self.east.federation.items())), is_starting=True)

    def time(self):
        return self.now

    def change(self, *changes):
        self.east.world.apply(changes)
        commit = finish(self.east.world)
        self.history.committed(commit, is_starting=False)

    def call_share(self, names, call_share):
        each = None if call_share is None else ClusterShare("west", LINK, call_share)
        self.history.committed(
            Commit(1, call_shares=tuple(((name, LINK), each) for name in names)), is_starting=False
        )

    def peer(self, path, *state):
        west = linked_peer(*state)
        self.history.peer_changed(west.key, west, Paths("east", {west.key: path}, {}))

    async def answer(self, query, **facts):
        east, west = self.east, linked_peer()
        pages = Pages(
            store=store_of(east),
            names=east.world.served_names,
            history=self.history,
            pods=east.world.inputs.pods.values,
            path=lambda _key: PathFacts(Path.REACHED, "198.51.100.20:15008 answers"),
        )
        usual = {
            "peers": (west,),
            "paths": {west.key: Path.REACHED},
            "diagnostics": tuple(east.diagnostics.values()),
        }
        usual |= {"network": "east", "streams": (stream(node="n1"),), "system_namespace": "istio-system"}
        return await pages.answer(snapshot(**usual | facts), query, None)

    async def show(self, query, **facts):
        return read_page((await self.answer(query, **facts)).body.decode())


def items(document, section, tag="li"):
    return [each.text for each in document.find(id=section).all(tag)]


# -- a name and a peer -----------------------------------------------------------------------------------


async def test_the_tables_lead_to_the_views():
    document = await Rig().show({"refresh": "off"})
    links = [each["href"] for table in ("peers", "names") for each in document.find(id=table).all("a")]
    assert links == [
        "/?peer=istio-system%2Fwest&refresh=off",
        "/?name=shop%2Freviews.shop.mesh.internal&refresh=off",
    ]


async def test_a_name_shows_each_clusters_share_and_the_hops_of_a_call():
    weights = service("reviews", GLOBAL, annotations={"peering.peerd.io/weights": "east=25,west=75"})
    document = await Rig(weights, OURS).show({"name": NAME})
    assert document.find(class_="summary ok")
    _, east, west = items(document, "clusters", "tr")
    assert ("25%" in east, "75%" in west) == (True, True)
    assert "the call enters at 198.51.100.20:15008" in str(items(document, "call"))
    assert (
        "peering.peerd.io/weights on Service shop/reviews in cluster east"
        in document.find(id="settings").text
    )


async def test_the_call_of_a_named_pod_is_judged_by_the_policies():
    nobody = put(
        "AuthorizationPolicy", kube_objects.kube_object("AuthorizationPolicy", "shut", "shop", spec={})
    )
    rig = Rig(REVIEWS, OURS, pod("web", "web", "10.1.0.2", node="n1"), nobody)
    summary = (await rig.show({"name": NAME, "from": "shop/web"})).find(class_="summary error")
    assert "no rule of AuthorizationPolicy shop/shut allows" in summary.text
    assert "call port 80" in (await rig.show({"name": NAME, "port": "81"})).find(class_="hint").text


async def test_a_name_shows_only_the_problems_of_policies_that_apply_to_it():
    spec = {"selector": {"matchLabels": {"app": "cart"}}}
    shut = put(
        "AuthorizationPolicy", kube_objects.kube_object("AuthorizationPolicy", "shut", "shop", spec=spec)
    )
    rig = Rig(REVIEWS, OURS, service("cart", GLOBAL), pod("cart", "cart", "10.1.0.2", node="n1"), shut)
    assert "shop/shut" in (await rig.show({"name": "shop/cart.shop.mesh.internal"})).find(id="problems").text
    assert "shop/shut" not in (await rig.show({"name": NAME})).text


async def test_a_peer_shows_its_probes_and_only_its_own_names():
    document = await Rig(service("cart", GLOBAL)).show({"peer": LINK})
    assert "198.51.100.20:15008 answers" in document.find(id="link").text
    assert [each.split()[0] for each in items(document, "names", "a")] == ["reviews.shop.mesh.internal"]


@pytest.mark.parametrize(
    ("query", "status"),
    [
        ({}, HTTPStatus.OK),
        ({"name": NAME, "from": HOSTILE, "port": HOSTILE}, HTTPStatus.OK),
        ({"peer": LINK, "q": HOSTILE}, HTTPStatus.OK),
        ({"name": HOSTILE}, HTTPStatus.NOT_FOUND),
        ({"peer": HOSTILE}, HTTPStatus.NOT_FOUND),
    ],
)
async def test_hostile_text_stays_text_in_every_view(query, status):
    rig = Rig(REVIEWS, pod("lost", "reviews", "10.1.0.1", node=HOSTILE))
    rig.change(service("reviews", GLOBAL, selector={"app": HOSTILE}))
    rig.peer(Path.REACHED, PeerState.REFUSED, HOSTILE)
    answer = await rig.answer(query, peers=(linked_peer(refused=((HOSTILE, HOSTILE),)),))
    text = answer.body.decode()
    assert answer.status == status
    assert "&lt;script&gt;" in text
    assert not any(each in text for each in ("<script>", "\u202e", "\x1b"))


# -- changes ---------------------------------------------------------------------------------------------


async def test_a_fault_and_its_end_are_listed_with_their_times():
    rig = Rig(service("cart", GLOBAL))
    rig.peer(Path.PROBING, PeerState.SYNCING)
    for path, call_share in (
        (Path.REACHED, None),
        (Path.UNREACHABLE, CallShare(Reason.UNREACHABLE, 0)),
        (Path.REACHED, None),
    ):
        rig.now += 10
        for _ in range(2):
            rig.peer(path)
            rig.call_share([NAME], call_share)
    expected = [
        "08:00:30 west ✓ back", "08:00:30 west ✓ live", "08:00:20 west ! dropped",
        "08:00:20 west ✕ gateway silent", "08:00:10 west ✓ live",
    ]  # fmt: skip
    for query in ({}, {"name": NAME}, {"peer": LINK}):
        listed = items(await rig.show(query), "changes")
        assert [text[: len(start)] for text, start in zip(listed, expected, strict=True)] == expected
    assert items(await rig.show({"name": "shop/cart.shop.mesh.internal"}), "changes") == []


@pytest.mark.parametrize("reason", Reason)
async def test_every_reason_of_the_routing_decision_is_told(reason):
    rig = Rig()
    rig.call_share([NAME], CallShare(reason, 0))
    assert reason.text in items(await rig.show({}), "changes")[0]


def test_our_own_service_is_listed_when_it_fails_and_is_mended_and_when_it_is_deleted():
    rig = Rig(REVIEWS, OURS)
    unready = pod("reviews-1", "reviews", "10.1.0.1", node="n1", ready=False)
    for change in (unready, OURS, unready, gone("Service", "shop", "reviews")):
        rig.change(change)
    words = [each.verdicts[0].state for each in rig.history.changes()]
    assert words == ["withdrawn", "not reachable", "mended", "not reachable"]


def test_services_that_arrive_together_are_one_change():
    rig = Rig()
    for name in ("cart", "stock"):
        rig.change(service(name, GLOBAL))
    assert [
        (each.cluster, each.count) for each in rig.history.changes() if each.verdicts[0].state == "shared"
    ] == [("east", 2)]


def test_the_list_is_limited_and_busy_names_do_not_push_out_a_peer():
    rig = Rig()
    rig.peer(Path.UNREACHABLE)
    for number in range(limits.CHANGES.value + 5):
        rig.call_share([f"shop/n{number}"], CallShare(Reason.NO_ENDPOINTS))
    rig.call_share([f"shop/m{number}" for number in range(500)], CallShare(Reason.UNREACHABLE, 0))
    changes = rig.history.changes()
    assert len(changes) == limits.CHANGES.value + 1
    assert (len(changes[0].names), changes[0].count) == (limits.CHANGE_NAMES.value, 500)
    assert changes[-1].verdicts[0].state == "gateway silent"


# -- ztunnels --------------------------------------------------------------------------------------------


REPLICAS = [
    pod(f"peerd-{at}", "peerd", f"10.1.8.{at}", namespace="istio-system", ambient=False) for at in (1, 2)
]
UNREADY = pod(
    "ztunnel-a", "ztunnel", "10.1.9.1", namespace="istio-system", ambient=False, node="n1", ready=False
)


@pytest.mark.parametrize(
    ("objects", "facts", "state"),
    [
        ([], {}, "missing"),
        ([UNREADY, *REPLICAS], {}, "not ready"),
        ([ZTUNNEL], {}, "not connected"),
        ([ZTUNNEL, *REPLICAS], {}, None),
        ([ZTUNNEL], {"mode": RunMode.ADDON}, None),
        ([], {"streams": (stream(node="n1"),)}, None),
    ],
)
async def test_a_node_with_pods_of_the_mesh_needs_a_ztunnel(objects, facts, state):
    rig = Rig(OURS, pod("plain", "x", "10.1.0.9", node="n2", ambient=False), *objects)
    identity = "spiffe://cluster.local/ns/istio-system/sa/peerd"
    document = await rig.show({}, **{"streams": (), "identity": identity} | facts)
    rows = [each for each in items(document, "clients", "tr") if "on node" in each]
    assert [("on node n1" in row, state in row) for row in rows] == ([(True, True)] if state else [])


async def test_a_difference_of_policies_is_shown_in_the_table_and_in_the_view():
    rig = Rig(REVIEWS, OURS, policy("nobody"))
    text = "other authorization policies in east than in west"
    assert text in (await rig.show({})).find(id="names").text
    view = await rig.show({"name": NAME})
    assert text in view.find(id="settings").text
