"""A subset that no route names changes no endpoint, and is ready for its first route."""

import pytest

from peerd.limits import SUBSET_LABELS
from tests.support.builders.attached import attached
from tests.support.rigs.addon import (
    ORDINARY,
)
from tests.support.rigs.clusters import gone, put_all
from tests.support.rigs.routing import HOST, SERVICE, change, notes
from tests.support.rigs.versions import Versions, pods, route, rule, said

NO_ROUTE, NO_RULE = gone("VirtualService", "shop", "public"), gone("DestinationRule", "shop", "rule")
TO_V2, TO_ALL = {"host": ORDINARY, "subset": "v2"}, {"route": [{"destination": {"host": ORDINARY}}]}


@pytest.mark.parametrize("flat", [False, True], ids=["gateways", "flat"])
@pytest.mark.parametrize("host", [ORDINARY, HOST])
@pytest.mark.parametrize("east", ["", "v1"])
@pytest.mark.parametrize("steering", [{}, {"weights": "east=90,west=5,north=5"}], ids=["plain", "weights"])
def test_envoys_get_the_same_endpoints_as_without_the_rule(east, host, flat, steering):
    mesh = Versions(east, "v1 v1 v2", "v2", host=host, flat=flat, annotations=notes(**steering))
    mesh.east.apply(put_all(route(host, **{"": 100})))
    with_rule = mesh.endpoints(), mesh.east.codes(SERVICE)
    mesh.east.apply([NO_RULE])
    assert (mesh.endpoints(), mesh.east.codes(SERVICE)) == with_rule


@pytest.mark.parametrize("host", [ORDINARY, HOST])
def test_the_first_route_waits_neither_for_an_address_nor_for_the_gateway(host):
    mesh = Versions("", "", host=host)
    mesh.east.apply([NO_ROUTE])
    change(mesh, "west", *pods("west", "v1 v2"))
    mesh.gateway.reserve()
    assert {group.is_spare for group in mesh.east.subset_groups} == {True}
    before = dict(mesh.east.subset_routes), dict(mesh.east.hop_targets)
    mesh.east.apply(put_all(route(host, v1=90, v2=10)))
    assert mesh.reached(version="v2") == {"west v2": 100}
    assert (mesh.east.subset_routes, mesh.east.hop_targets) == before
    assert {group.is_spare for group in mesh.east.subset_groups} == {False}


def http(*rules):
    return attached("VirtualService", hosts=["*"], gateways=["public"], http=list(rules))


PATCH = {"patch": {"value": {"route": {"cluster": f"outbound|80|v2|{ORDINARY}"}}}}
ALIAS = attached("Service", "alias", type="ExternalName", externalName=ORDINARY)
NAMING = {
    "the stable version": [route(v1=100)],
    "the weight 0": [route(**{"": 100, "v2": 0})],
    "another team": [route(namespace="other", v2=100)],
    "mirror": [http(TO_ALL | {"mirror": TO_V2})],
    "mirrors": [http(TO_ALL | {"mirrors": [{"destination": TO_V2}]})],
    "an ExternalName": [ALIAS, route("alias", v2=100)],
    "an EnvoyFilter": [attached("EnvoyFilter", namespace="edge", configPatches=[PATCH])],
}


@pytest.mark.parametrize("way", NAMING)
def test_each_way_to_name_a_subset_gives_the_canary_its_endpoints(way):
    mesh = Versions("v1", "v1 v2")
    mesh.east.apply([NO_ROUTE, *put_all(*NAMING[way])])
    assert mesh.reached(version="v2") == {"west v2": 100}


STICKY = {"loadBalancer": {"consistentHash": {"useSourceIp": True}}}


@pytest.mark.parametrize(
    ("host", "east", "fields"),
    [
        (ORDINARY, "v1", {"labels": {"version": "v3"}, "trafficPolicy": STICKY}),
        (ORDINARY, "v1", {"labels": {"version": "v3", "topology.istio.io/network": "west"}}),
        (HOST, "", {"labels": {"version": "v3", "topology.istio.io/cluster": "east"}}),
    ],
)
def test_it_takes_no_peer_from_the_other_subsets(host, east, fields):
    mesh, longer = Versions(east, "v1 v2", host=host), rule(host=host)
    longer["spec"]["subsets"].append({"name": "unused", **fields})
    mesh.east.apply(put_all(longer))
    assert ("west v1" in mesh.reached(version="v1"), said(mesh.east)) == (True, {})


def test_its_labels_do_not_push_those_of_a_named_subset_over_the_limit():
    mesh, many = Versions("", "v1"), {f"key-{number}": "a" for number in range(SUBSET_LABELS.value)}
    change(mesh, "west", *put_all(rule({"many": many, "beta": {"track": "beta"}}), route(beta=100)))
    assert "track" in mesh.peers["west"].exports["shop/reviews"].groups.keys
