"""`make smoke`: three clusters join as the README says, call, deny, cut one off, and leave."""

import re
import time
from contextlib import ExitStack

import pytest

from tests.real.clusters import SYSTEM, at_once, until
from tests.real.joined import host_names, strict
from tests.real.joined.explained import expect_explained
from tests.real.joined.game_day.judge import documented_costs
from tests.real.joined.streams import DENIED, Stream, contexts, streaming
from tests.real.joined.team import REMOTE, SERVERS, generated
from tests.real.joined.waypoints import applied_in, guarded, waypoints
from tests.real.operators import NEW_IMAGE, ROLES
from tests.real.with_istiod import shop
from tests.real.with_istiod.shop import EVERYWHERE, ordinary

FLAT_SECONDS = 8 + 5  # for the probes of a peer's Pods (docs/reference/probes.md), and for istiod


@pytest.fixture(scope="module", autouse=True)
def _rules(with_istio):
    with strict.rules(with_istio.clusters):
        yield


@pytest.fixture(scope="module")
def team(team):
    """The joined team. In strict clusters, it has opened the applications' namespace."""
    with ExitStack() as stack:
        for cluster in team.clusters:
            peers = [other for other in team.clusters if other is not cluster]
            stack.enter_context(strict.open_applications(cluster, peers))
        yield team


@pytest.fixture(scope="module")
def spread(team):
    """East's calls to a Service that has Pods in all clusters."""
    with applied_in(team.clusters, shop.service("spread", EVERYWHERE, SERVERS)):
        yield Stream(team.east, [ordinary("spread")], contexts(*team.clusters), rate=10)


def test_local_calls_go_on_while_the_clusters_join(apart):
    with streaming(apart.local_calls()) as streams, streams.step("the clusters join"):
        apart.join()
    assert apart.images() == {NEW_IMAGE}
    if host_names.DOMAIN:
        (address,) = apart.east.link_to(apart.west)["spec"]["addresses"]
        assert address["value"].endswith(host_names.DOMAIN)


def test_pods_and_ingress_gateways_call_a_peer_and_the_status_is_good(team):
    with streaming(team.usual_calls()) as streams, streams.step("at rest"):
        time.sleep(5)
        expect_explained(team, streams.plans)
    status = f"peerd status --contexts {','.join(ROLES)} || echo NOT WELL"
    until(lambda: "NOT WELL" not in team.run(status), "`peerd status` finds no error", 60, pause=10)


def test_the_deny_of_a_peer_holds(team):
    allowed = Stream(team.east, [ordinary("strict")], {f"{team.west} passed"})
    with (
        waypoints([team.west]),
        team.west.applied(*guarded("strict")),
        team.east.applied(shop.service("strict", EVERYWHERE)),
        streaming({"/": allowed, "/admin": allowed._replace(path="/admin", answers={DENIED})}) as streams,
        streams.step("west denies /admin"),
    ):
        time.sleep(5)
        expect_explained(team, streams.plans)


def test_calls_leave_a_cluster_that_is_cut_off(team, spread):
    east, _, north = team.clusters
    promised = FLAT_SECONDS if team.is_flat else documented_costs()["a peer's packets vanish"].direct
    with streaming({"east": spread}) as streams:
        expect_explained(team, streams.plans)
        with team.west_cut_off() as fault:
            time.sleep(promised + 10)
            shop.expect_routed(east, spread.service, contexts(east, north))
            expect_explained(team, {"without west": spread._replace(answers=contexts(east, north))})
        streams.at_rest()
    calls = streams.calls(fault.began)["east"]
    print(f"\n{calls}\nfailed: {calls.failed()}")
    assert calls.between(fault.complete + 1, fault.repaired).answering() == contexts(east, north)
    assert not calls.between(fault.complete + promised).failed()


def test_after_leave_calls_stay_in_their_cluster_and_peerd_is_gone(team, spread):
    with streaming(team.local_calls()) as streams, streams.step("the clusters leave"):
        team.leave()
    assert set(shop.ask(team.east, [(*spread.hosts, "/", {})] * 20, "one")) == {(200, team.east.context)}
    shop.expect(team.east, [(ordinary(REMOTE), "/", {})], [0], "one")
    assert team.images() == {None}
    assert not any(at_once(generated, team.clusters))
    for cluster in team.clusters:
        assert not cluster.gateways()
        assert not cluster.get("secret", "peerd-mirrors", SYSTEM)
        roots = cluster.get("configmap", "istio-ca-root-cert", SYSTEM)["data"]["root-cert.pem"]
        assert len(set(re.findall(r"BEGIN CERTIFICATE-+([^-]+)", roots))) == 1, cluster
