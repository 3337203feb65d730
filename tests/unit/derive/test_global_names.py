"""Merging the definitions of one global name: which one wins, and which conflicts are reported."""

from itertools import permutations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from peerd.derive.incremental.engine import Engine
from peerd.derive.local.services import SERVICE, ServiceInfo
from peerd.derive.names.global_names import (
    Definition,
    adds_nothing,
    conflicts_of,
    global_load_balancing,
    is_distribution,
    merge,
    target_port,
)
from peerd.model.address import IPFamilies, LoadBalancing, Mode, Port, Scope, Service
from peerd.model.federation import FederatedPort, FederationScope
from peerd.model.kube.meta import ObjectKey
from tests.support.reported import Reported

OWN = Definition(
    key="shop/a.shop.mesh.internal",
    host="a.shop.mesh.internal",
    name="a",
    namespace="shop",
    cluster="east",
    peer="",
    ports=(FederatedPort(80),),
    distribution="PreferNetwork",
    scope=FederationScope.GLOBAL,
    identities=(),
    created="2026-03-01T00:00:00Z",
)


def peer(cluster, **fields):
    defaults = {"cluster": cluster, "peer": f"istio-system/{cluster}", "identities": (f"id-{cluster}",)}
    return msgspec.structs.replace(OWN, **{**defaults, **fields})


def test_equal_definitions_have_no_conflict_and_join_their_identities():
    merged = merge((OWN, peer("west"), peer("north", identities=("id-west", "b"))))
    assert merged.identities == ("b", "id-west")
    assert merged.diagnostics == ()
    assert merged.key == "shop/a.shop.mesh.internal"


def test_the_oldest_wins_then_the_cluster_name_whatever_the_order():
    old = peer("west", created="2026-01-01T00:00:00Z", ports=(FederatedPort(1),))
    same_age = peer("north", created="2026-01-01T00:00:00Z", ports=(FederatedPort(2),))
    ageless = peer("a-cluster", created="", ports=(FederatedPort(3),))
    merged = [merge(order) for order in permutations([OWN, old, same_age, ageless])]
    assert all(each == merged[0] for each in merged)
    assert merged[0].ports == (FederatedPort(2),)


@pytest.mark.provokes("DefinitionsDiffer")
@pytest.mark.parametrize(
    ("field", "value", "place"),
    [
        ("ports", (FederatedPort(80), FederatedPort(90)), "spec.ports"),
        ("distribution", "Any", "spec.trafficDistribution"),
        ("scope", FederationScope.SEGMENT, "metadata.labels[solo.io/service-scope]"),
    ],
)
def test_only_our_own_service_reports_a_conflict(field, value, place):
    other = peer("west", **{field: value, "created": "2026-01-01T00:00:00Z"})
    (problem,) = merge((OWN, other)).diagnostics
    assert (problem.object, problem.field) == ("Service/shop/a", place)
    assert problem == Reported("DefinitionsDiffer", "a.shop.mesh.internal")
    assert merge((other, peer("north"))).diagnostics == ()


WEB, ADMIN, METRICS = FederatedPort(80, "http"), FederatedPort(81, "admin"), FederatedPort(90, "metrics")


@pytest.mark.parametrize("created", ["2020-01-01T00:00:00Z", "2030-01-01T00:00:00Z"])
@pytest.mark.parametrize(
    ("ours", "theirs", "severities"),
    [
        ((WEB, ADMIN), [(WEB,)], []),
        ((WEB, ADMIN), [(WEB,), (ADMIN,)], []),
        ((WEB,), [(WEB, ADMIN)], ["warning"]),
        ((WEB, METRICS), [(WEB, ADMIN)], ["warning"]),
        ((WEB,), [(ADMIN,)], ["error"]),
        ((WEB, ADMIN), [(WEB, FederatedPort(82, "admin"))], ["error"]),
    ],
    ids=["a copy", "two copies", "we lack one", "two releases", "none in common", "one is ignored"],
)
def test_fewer_ports_are_an_error_only_if_calls_are_lost(ours, theirs, severities, created):
    peers = (peer(f"c{at}", ports=ports, created=created) for at, ports in enumerate(theirs))
    definitions = msgspec.structs.replace(OWN, ports=ours), *peers
    assert [each.severity.value for each in merge(definitions).diagnostics] == severities
    assert bool(conflicts_of(definitions)) == (severities == ["error"])


def test_port_names_and_order_are_no_conflict():
    ports = (FederatedPort(80, "http"), FederatedPort(90, "x"))
    reverse = (FederatedPort(90), FederatedPort(80))
    own = msgspec.structs.replace(OWN, ports=ports)
    assert merge((own, peer("west", ports=reverse))).diagnostics == ()


def test_a_conflict_among_thousands_names_a_few():
    others = [peer(f"c{number:04}", distribution="Any") for number in range(2000)]
    (problem,) = merge((msgspec.structs.replace(OWN, created="2026-01-01T00:00:00Z"), *others)).diagnostics
    assert problem.message.count("cluster c") == 5


def test_traffic_distributions_are_read_in_any_case():
    region = LoadBalancing((Scope.REGION,), Mode.FAILOVER)
    assert global_load_balancing("preferREGION") == region
    assert global_load_balancing("any") is None
    assert global_load_balancing("nonsense") is None
    assert is_distribution("PREFERclose")
    assert not is_distribution("closest")


def test_our_own_service_sets_the_target_port_before_the_exporter():
    local = ServiceInfo(
        Service("a", "shop", "a.shop.svc.cluster.local", ports=(Port(80, 8080), Port(81, 0))),
        SERVICE,
        ObjectKey("shop", "a"),
        "",
    )
    exported = FederatedPort(80, target=9090)
    assert target_port(exported, local) == 8080
    assert target_port(FederatedPort(81, target=9090), local) == 0
    assert target_port(FederatedPort(82, target=9090), local) == 9090
    assert target_port(exported, None) == 9090
    assert target_port(FederatedPort(80), None) == 80


_DIFFERENCES = st.sampled_from(
    [
        {},
        {"created": "2020-01-01T00:00:00Z"},
        {"created": ""},
        {"ports": (FederatedPort(80), FederatedPort(81, "other"))},
        {"distribution": ""},
        {"distribution": "Any", "created": "2021-01-01T00:00:00Z"},
        {"scope": FederationScope.SEGMENT},
        {"identities": ("other",)},
        {"ip_family": IPFamilies.IPV6_ONLY},
        {"headless": True, "created": "2022-01-01T00:00:00Z"},
        {"peer": "", "identities": ()},
        None,
    ]
)


def apply(engine, *puts):
    engine.submit(puts)
    assert engine.work()
    engine.commit()


def many_peers():
    engine = Engine()
    table = engine.input("definitions")
    index = engine.index("by name", table, lambda _key, each: [each.key])
    names = engine.merge("names", index, merge, adds_nothing)
    apply(engine, *((table, f"c{n}", peer(f"c{n}", identities=("id",))) for n in range(30)))
    return engine, table, index, names


@given(st.lists(st.lists(st.tuples(st.sampled_from(["a", "b", "c5", "x", "y"]), _DIFFERENCES), max_size=3)))
def test_a_name_of_many_peers_is_always_the_merge_of_all_definitions(batches):
    engine, table, index, names = many_peers()
    for batch in batches:
        made = (
            (table, key, None if fields is None else peer(key, **{"identities": ("id",), **fields}))
            for key, fields in batch
        )
        apply(engine, *made)
        assert names.values[OWN.key] == merge(index.values[OWN.key])


def test_one_more_peer_like_the_others_does_not_merge_all_definitions_again():
    engine, table, _, _ = many_peers()
    before = engine.runs
    apply(engine, (table, "new", peer("new", identities=("id",), created="2020-01-01T00:00:00Z")))
    assert engine.runs == before
