"""The links that peerd writes, and its announcements to other clusters."""

import asyncio
from types import SimpleNamespace

import msgspec
import pytest
from structlog.testing import capture_logs

from peerd.linking.linker import Linking
from peerd.model.address import parse_ip
from peerd.model.federation import DataPlaneAddress, Freshness, Member, PeerInfo, PeerState
from peerd.model.identity import SpiffeId
from peerd.model.kube.meta import ObjectKey
from peerd.model.mesh import Settings
from peerd.model.steps import run_to_end
from peerd.peering.core.linking import FIRST_ANSWER, Announced
from peerd.peering.core.members import CAPABILITY
from peerd.peering.peers import PeerTraffic
from peerd.publish.link_manifests import link_name, object_name
from tests.support.builders.page_facts import peer
from tests.support.rigs.virtual import virtual

ADDRESS = DataPlaneAddress("IPAddress", "192.0.2.1", 15008, 15012)
WEST = Member(
    "west", "west-net", "cluster.local", "istio-system", "peerd", "a" * 64, (ADDRESS,), "edge", "gateway"
)
OWN = SpiffeId("cluster.local", "istio-system", "peerd")


class Cluster:
    """Cluster east. Its peers announce the clusters in *introduced*. 10.0.0.1 is one of its Pods."""

    def __init__(self, *introduced, addresses=(ADDRESS,), allow=("*",), links=(), expire_after="24h"):
        self.written = []
        self.deleted = []
        self.time = 1e9
        self.problems = ()
        self.introduced = []
        self.federation = SimpleNamespace(
            info=PeerInfo("east", "east-net", "cluster.local", "lineage", addresses=addresses),
            table=SimpleNamespace(snapshot=lambda: links, remotes=lambda: [row.remote for row in links]),
            announced=lambda: Announced(introduced),
            owner_of_announced=lambda address: "a Pod" if address == parse_ip("10.0.0.1") else "",
            introduce=self.introduced.append,
            announce_members=lambda _changes: None,
            try_also=lambda _places: None,
        )
        self.linking = Linking(
            Settings(cluster_id="east"),
            allow=allow,
            expire_after=expire_after,
            federation=self.federation,
            store=self,
            namespaces=("istio-system", "edge"),
            clock=SimpleNamespace(time=lambda: self.time),
            own=lambda: OWN,
            issuer=lambda: "e" * 64,
            accepted=lambda pin: (pin.issuer,),
            report=lambda problems: setattr(self, "problems", problems),
        )
        run_to_end(self.linking._steps())

    def put(self, tree, *, proven):
        self.written.append(tree)
        self.proven = proven

    def delete(self, key):
        self.deleted.append(key)

    async def has_ended(self, revision):
        return revision == "ended"


@virtual
async def test_linking_logs_an_internal_error_and_tries_again():
    cluster = Cluster(WEST)
    cluster.linking._clock.monotonic = asyncio.get_running_loop().time
    working, cluster.federation.announced = cluster.federation.announced, lambda: 1 / 0
    cluster.written.clear()
    with capture_logs() as logs:
        running = asyncio.ensure_future(cluster.linking.run())
        await asyncio.sleep(60)
        cluster.federation.announced = working
        await asyncio.sleep(60)
    running.cancel()
    assert logs[0]["event"] == "linking_failed"
    assert cluster.written


def test_a_link_requires_the_announced_issuer():
    cluster = Cluster(WEST)
    (gateway,) = cluster.written
    assert cluster.proven
    metadata = gateway["metadata"]
    assert (metadata["namespace"], metadata["name"]) == ("edge", "istio-remote-peer-west")
    assert metadata["annotations"] == {
        "gateway.istio.io/service-account": "gateway",
        "gateway.istio.io/trust-domain": "cluster.local",
        "peering.peerd.io/issuer-sha256": "a" * 64,
        "peering.peerd.io/expire-after": "24h",
        "peering.peerd.io/revision": "default",
    }


def test_a_link_gets_its_hbone_listener_only_when_its_cluster_has_answered():
    """With that listener, an istiod would send the network's traffic to the announced address."""
    row = link("edge")
    answering = msgspec.structs.replace(row, remote=msgspec.structs.replace(row.remote, pending=True))
    for cluster, protocols in ((Cluster(WEST), ["TLS"]), (Cluster(links=(answering,)), ["HBONE", "TLS"])):
        (gateway,) = cluster.written
        assert [each["protocol"] for each in gateway["spec"]["listeners"]] == protocols


def test_an_id_that_is_no_label_value_gives_no_way_to_another_members_link():
    """A link has no cluster label for such an id. Its name is made from the id."""
    silent = link("edge", PeerState.STALE)
    key = ObjectKey("edge", link_name("arn:liar"))
    liar = link("edge")  # it answers as west
    liar = msgspec.structs.replace(
        liar, key=key, remote=msgspec.structs.replace(liar.remote, key=key, cluster="")
    )
    assert Cluster(links=(silent, liar)).deleted == [key]

    honest = msgspec.structs.replace(WEST, cluster="arn:west")
    twin = msgspec.structs.replace(WEST, cluster=object_name("arn:west"), issuer="b" * 64)
    (gateway,) = Cluster(honest, twin).written
    assert gateway["metadata"]["annotations"]["peering.peerd.io/issuer-sha256"] == honest.issuer


@pytest.mark.parametrize(
    "address", ["10.0.0.1", "localhost", "LOCALHOST.", "web.shop.svc.cluster.local", "web"]
)
def test_a_peer_cannot_make_peerd_dial_its_own_addresses(address):
    own = msgspec.structs.replace(ADDRESS, value=address)
    assert Cluster(msgspec.structs.replace(WEST, addresses=(ADDRESS, own))).written == []


@pytest.mark.provokes("NoGatewayToLinkBack")
def test_a_cluster_without_a_gateway_address_reports_that_and_is_not_announced():
    alone, other = Cluster(addresses=()), Cluster()
    assert [each.field for each in alone.problems] == ["linking"]
    assert alone.introduced == []
    assert other.problems == ()
    assert [each.addresses for each in other.introduced] == [(ADDRESS,)]


def test_more_addresses_of_a_gateway_are_not_announced():
    """Announcing our own additional address would make all links reconnect.

    A peer's additional address would be sent on to all members.
    """
    cluster = Cluster()
    words = []
    cluster.federation.announce_members = words.append
    second, third = (msgspec.structs.replace(ADDRESS, value=f"192.0.2.{number}") for number in (2, 3))
    for addresses, announced in (((ADDRESS,), 1), ((second, ADDRESS), 1), ((second, third), 2)):
        cluster.federation.info = msgspec.structs.replace(cluster.federation.info, addresses=addresses)
        cluster.federation.table.snapshot = lambda addresses=addresses: (link("edge", addresses=addresses),)
        run_to_end(cluster.linking._steps())
        assert len(cluster.introduced) == announced
        assert len(words) == announced


def link(namespace, state=PeerState.LIVE, capability=CAPABILITY, addresses=(ADDRESS,), revision=""):
    """East's automatic link to west."""
    info = PeerInfo("west", "west-net", "cluster.local", "w", addresses=addresses, capabilities=(capability,))
    row = peer("west", state, info=info, freshness=Freshness.FRESH)
    key = ObjectKey(namespace, "istio-remote-peer-west")
    return msgspec.structs.replace(
        row,
        key=key,
        remote=msgspec.structs.replace(
            row.remote, key=key, automatic=True, issuer=WEST.issuer, revision=revision
        ),
        traffic=PeerTraffic(issuer=WEST.issuer),
    )


@pytest.mark.parametrize("freshness", [Freshness.STALE, Freshness.EXPIRED])
def test_by_default_the_link_to_a_silent_cluster_stays_as_long_as_its_imports(freshness):
    row, replace = link("edge", PeerState.STALE), msgspec.structs.replace
    counts = replace(row.counts, freshness=freshness, last_heartbeat=1e9)
    row = replace(row, counts=counts, remote=replace(row.remote, stays_while_reached=True))
    north = replace(WEST, cluster="north", issuer="b" * 64, addresses=(replace(ADDRESS, value="192.0.2.9"),))
    cluster = Cluster(north, links=(row,), expire_after="")
    assert "expire-after" not in str(cluster.written)
    cluster.time += 3 * 86_400
    run_to_end(cluster.linking._steps())
    assert (row.key in cluster.deleted) is (freshness is Freshness.EXPIRED)


def test_a_cluster_that_left_is_not_linked_again_while_others_still_name_it():
    cluster = Cluster()
    reports_west = cluster.federation.announced = lambda: Announced(reported=[WEST])
    for rows, announced in (
        ((link("edge", capability=""),), reports_west),
        ((), reports_west),  # its link is deleted
        ((), Announced),  # the other clusters no longer announce west
    ):
        cluster.federation.table.snapshot, cluster.federation.announced = lambda rows=rows: rows, announced
        run_to_end(cluster.linking._steps())
        assert cluster.written == []
    assert cluster.deleted == [link("edge").key]
    cluster.federation.announced = reports_west  # west is a member again
    run_to_end(cluster.linking._steps())
    assert len(cluster.written) == 1
    assert not cluster.proven


def test_of_two_automatic_links_to_a_cluster_the_one_that_works_stays():
    cluster = Cluster()
    silent, live = link("edge", PeerState.STALE), link("istio-system")
    cluster.federation.table.snapshot = lambda: (silent, live)
    run_to_end(cluster.linking._steps())
    assert (cluster.written, cluster.deleted) == ([], [silent.key])


def test_a_link_that_another_replica_made_stays_even_if_only_that_one_hears_the_cluster():
    """Otherwise one replica would delete the link and the other would create it again, for ever."""
    cluster = Cluster()
    row = link("edge", PeerState.CONNECTING)
    never = msgspec.structs.replace(row, counts=msgspec.structs.replace(row.counts, last_heartbeat=0.0))
    cluster.federation.table.snapshot = lambda: (never,)
    run_to_end(cluster.linking._steps())
    cluster.time += 2 * FIRST_ANSWER
    run_to_end(cluster.linking._steps())
    assert cluster.deleted == []


@pytest.mark.parametrize("allow", [None, ("north",)])
def test_a_link_of_another_revision_stays_if_only_this_one_refuses_it(allow):
    """*allow* is None for `--linking=manual`. A link without a revision comes from an older version."""
    for revision, deleted in (("", True), ("default", True), ("green", False)):
        edge = link("edge", revision=revision)
        cluster = Cluster(allow=allow, links=(edge,))
        assert cluster.deleted == [edge.key] * deleted


@pytest.mark.parametrize("allow", [None, ("north",)])
async def test_a_link_of_an_ended_revision_is_treated_as_our_own(allow):
    ended, green = link("edge", revision="ended"), link("edge", revision="green")
    cluster = Cluster(allow=allow, links=(ended, green))
    assert cluster.deleted == []
    await cluster.linking._find_ended()
    run_to_end(cluster.linking._steps())
    assert cluster.deleted == [ended.key]


def test_any_revision_that_links_removes_the_link_of_a_cluster_that_left():
    edge = link("edge", capability="", revision="green")
    assert Cluster(links=(edge,)).deleted == [edge.key]
