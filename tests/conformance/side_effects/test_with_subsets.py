"""In random meshes, neither an unused subset nor another team's edit moves requests."""

from collections import Counter
from copy import deepcopy
from random import Random

import pytest

from tests.conformance.side_effects import edits
from tests.conformance.side_effects.clusters import ORDINARY, Clusters
from tests.conformance.side_effects.meshes import Mesh
from tests.support.builders.drafts import EAST
from tests.support.rigs.subsets import SubsetGateway, naming

SUBSETS = [{"name": version, "labels": {"version": version}} for version in ("v1", "v2")]
TO_V2 = [{"route": [{"destination": {"host": ORDINARY, "subset": "v2"}}]}]


class WithSubsets(Clusters):
    """`endpoints` tells the groups of a peer apart."""

    def __init__(self, mesh):
        super().__init__(mesh)
        self._gateway = SubsetGateway(self._east)

    def show(self, mesh):
        super().show(mesh)
        self._gateway.reserve()

    def _shares(self, host, weights, **_caller):
        shares = Counter()
        for address, weight in weights.items():
            route = self._gateway.route(f"{host}:80", address)
            place = (self._gateway.gateway_of(route), route.selector) if route else (address, "")
            shares[place] += float(weight / sum(weights.values()))
        return shares


def foreign_ingress_route_to_a_subset(mesh, _site, _random):
    mesh.lab.add(EAST, "VirtualService", "new", {"hosts": ["*"], "gateways": ["none"], "http": TO_V2})


def foreign_ingress_without_egress(mesh, _site, random):
    edits.foreign_ingress(mesh, EAST, random)
    mesh.lab.others[EAST].append(edits.network_policy("", "lab", egress=[]))


def foreign_subsets(mesh, site, _random):
    subset = {"name": "v1", "labels": {"app": "app"}, "trafficPolicy": edits.TRAFFIC_POLICIES[1]}
    mesh.lab.add(site, "DestinationRule", "new", {"host": ORDINARY, "subsets": [subset]})


def foreign_subset_by_network(mesh, _site, _random):
    subset = {"name": "far", "labels": {"topology.istio.io/network": "west"}}
    mesh.lab.add(EAST, "DestinationRule", "new", {"host": ORDINARY, "subsets": [subset]})


EDITS = (
    foreign_ingress_route_to_a_subset,
    foreign_ingress_without_egress,
    foreign_subsets,
    foreign_subset_by_network,
)


def test_another_teams_edit_moves_no_request():
    with_groups = 0
    for seed in range(16):
        mesh, random = Mesh(seed), Random(seed)
        mesh.has_hop = False
        for site in mesh.sites:
            for pod in mesh.ready(site):
                pod.labels.update(random.choice(SUBSETS)["labels"])
        clusters = WithSubsets(mesh)
        clusters.show(mesh)
        plain = clusters.endpoints()[ORDINARY, "Envoy"]
        for site in mesh.sites:
            mesh.shop.add(site, "DestinationRule", "versions", {"host": "app", "subsets": SUBSETS})
        clusters.show(mesh)
        assert clusters.endpoints()[ORDINARY, "Envoy"] == pytest.approx(plain), seed
        mesh.shop.add(EAST, "VirtualService", "versions", naming("app", SUBSETS))
        clusters.show(mesh)
        before = clusters.endpoints()[ORDINARY, "Envoy"]
        with_groups += any(selector for _, selector in before)
        for edit in EDITS:
            edit(edited := deepcopy(mesh), random.choice(mesh.sites), random)
            clusters.show(edited)
            assert clusters.endpoints()[ORDINARY, "Envoy"] == pytest.approx(before), (seed, edit.__name__)
    assert with_groups >= 3
