"""The label opens no call and breaks none, apart from the manual's true limits. Equal clusters share calls.

`python -m tests.conformance.no_harm --setups 20000` judges more set-ups, and shrinks what it finds.
"""

import re
from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.conformance.no_harm import clusters as rig
from tests.conformance.no_harm.calls import DENY, EGRESS, INGRESS, NO_TUNNEL
from tests.conformance.no_harm.harms import FAILS, PASSES, STAYS_HOME, harms_of
from tests.conformance.no_harm.search import faults_of, shrunk
from tests.conformance.no_harm.setups import Egress, Place, Pod, Rule, Setup, draw
from tests.conformance.no_harm.true_limits import TRUE_LIMITS, limit_of

PAGE = Path(__file__).parents[3] / "docs/reference/guarantees.md"
SEEDS = range(150)
PLAIN, NO_LAB = Place(), Place(rules=(Rule("DENY", "lab"),))
SHOP, WEB = Rule("ALLOW", "shop"), Rule("ALLOW", "web")
SHOP_AT_V2, WEB_AT_V2 = SHOP._replace(version="v2"), WEB._replace(version="v2")
WITH_STRICTER_NORTH = {
    "east": Place(("80", "9102")),
    "west": Place(pods=(Pod(),) * 2),
    "north": replace(NO_LAB, ports=("80", "9102")),
}


@pytest.fixture(scope="module")
def clusters():
    return rig.Clusters()


def pair(east=PLAIN, west=PLAIN, **options):
    return Setup("addon", {"east": east, "west": west}, **options)


WITHIN_LIMITS = {
    "Your consent": pair(NO_LAB, may_differ=True),
    "Your steering": pair(Place(("80", "81")), weights=True),
    "Other ALLOW rules": pair(Place(rules=(SHOP,)), Place(rules=(SHOP, WEB))),
    "A new port for metrics": pair(Place(("80", "9102")), Place(pods=(Pod(),) * 3)),
    "The main port fails over": pair(Place(("9000:grpc", "80"), (Pod(old=True),)), Place(("9000:grpc",))),
    "Another team's route": pair(ingress="chart", route="VirtualService lab"),
    "An egress policy that does not name the Service": pair(egress=(Egress("web", "the cluster"),)),
}
ALSO_WITHIN_LIMITS = [
    ("Your consent", pair(egress=(Egress("shop", "the internet"),), may_differ=True)),
    ("The main port fails over", pair(Place(("9000:grpc", "9102"), (Pod(old=True),)), Place(("9000:grpc",)))),
    ("A new port for metrics", Setup("addon", WITH_STRICTER_NORTH)),
    (
        "Other ALLOW rules",
        pair(Place(rules=(SHOP_AT_V2,)), Place(pods=(Pod(), Pod("v2")), rules=(WEB_AT_V2,))),
    ),
    ("An egress policy that does not name the Service", pair(egress=(Egress("web", "the internet"),))),
]
ONCE_HARMFUL = {
    "the owner's policy for the internet": pair(egress=(Egress("shop", "the internet"),)),
    "the same in standalone": replace(pair(egress=(Egress("shop", "the internet"),)), mode="standalone"),
    "the peer's waypoint may not call its Pods": pair(
        west=Place(admits=("the gateway",)), waypoint=True, ingress="managed", route="HTTPRoute shop"
    ),
}


def test_random_setups_show_no_harm(clusters):
    tally = Counter()
    harms = [f"seed {seed}: {harm}" for seed in SEEDS for harm in faults_of(draw(seed), clusters, tally)]
    assert not harms, "\n".join(harms)
    assert tally["calls that an ordinary peer must get"] > len(SEEDS) / 2


@pytest.mark.parametrize("setup", ONCE_HARMFUL.values(), ids=ONCE_HARMFUL)
def test_a_setup_that_was_harmed_is_not(clusters, setup):
    assert not harms_of(setup, clusters, Counter())


@pytest.mark.parametrize(
    ("west", "options"), [(NO_LAB, {}), (PLAIN, {"ingress": "chart", "route": "HTTPRoute shop"})]
)
def test_a_peer_stands_by_although_our_pods_lack_the_first_port(clusters, west, options):
    ports = "9000:grpc", "80"
    setup = pair(Place(ports, (Pod(old=True),)), replace(west, ports=ports), **options)
    assert not list(harms_of(setup, clusters, Counter()))


@pytest.mark.parametrize("mode", ["addon", "standalone"])
def test_a_network_policy_that_admits_all_namespaces_does_not_replace_ours(clusters, mode):
    setup = pair(Place(admits=("shop and web",)), Place(admits=("all namespaces",)))
    assert not list(harms_of(replace(setup, mode=mode), clusters, Counter()))


def test_the_manual_lists_exactly_the_true_limits():
    section = PAGE.read_text().partition("## The label opens nothing")[2].partition("\n## ")[0]
    assert re.findall(r"^\| \*\*(.+?)\*\*", section, re.MULTILINE) == [*TRUE_LIMITS] == [*WITHIN_LIMITS]


@pytest.mark.parametrize(("title", "setup"), [*WITHIN_LIMITS.items(), *ALSO_WITHIN_LIMITS])
def test_each_true_limit_is_still_needed(clusters, title, setup):
    assert {limit_of(harm) for harm in harms_of(setup, clusters, Counter())} == {title}


@pytest.mark.parametrize(
    ("hidden", "setup", "harm"),
    [
        ("AuthorizationPolicy", pair(NO_LAB), (PASSES, DENY)),
        ("AuthorizationPolicy", pair(west=NO_LAB), (FAILS, DENY)),
        ("NetworkPolicy", pair(*[Place(admits=("shop and istio-system",))] * 2), (PASSES, INGRESS)),
        ("NetworkPolicy", pair(egress=(Egress("web", "these Pods"),)), (FAILS, EGRESS)),
        ("HTTPRoute", pair(ingress="chart", route="HTTPRoute shop"), (FAILS, NO_TUNNEL)),
    ],
)
def test_the_judge_finds_the_harm_of_a_peerd_that_overlooks_a_kind(
    monkeypatch, clusters, hidden, setup, harm
):
    apply = rig.Peerd.apply
    clusters.after(pair())
    monkeypatch.setattr(
        rig.Peerd,
        "apply",
        lambda peerd, changes: apply(peerd, [to for to in changes if getattr(to, "kind", "") != hidden]),
    )
    found = faults_of(setup, clusters, Counter())
    clusters.after(pair())
    assert [(each.verb, each.cause) for each in found] == [harm]


def test_the_judge_finds_a_peerd_that_keeps_calls_home_and_shrinks_the_setup(monkeypatch, clusters):
    monkeypatch.setattr(rig, "exports_for", lambda _receiver, _sender: {})
    setup = pair(Place(rules=(SHOP,)), replace(PLAIN, rules=(WEB, SHOP), spelling=1))
    (harm,) = faults_of(setup, clusters, Counter())
    assert (harm.verb, shrunk(harm, clusters).setup) == (STAYS_HOME, pair())
