"""The hop's resources as routes change. tests/e2e/test_local_hop.py gives them to a real Envoy."""

from types import SimpleNamespace

from envoy.config.route.v3.route_pb2 import RouteConfiguration

from peerd.derive.commit import Commit
from peerd.gateway.envoy_hop_xds import UNUSED_SECONDS, HopResources
from peerd.model.hop import HopCallers, HopChoice, HopRoute
from peerd.xds.core.protobuf import decode_frame


def test_a_cluster_stays_while_any_route_has_it_and_for_a_while_after():
    now = 0
    hop = HopResources(SimpleNamespace(monotonic=lambda: now), "istio-system", "peerd")
    list(hop.changes(Commit(0, hop_callers=(("", HopCallers("a", ("b",))),)), ()))
    held = {}

    def route(**names):
        routes = tuple((name, to and HopRoute((HopChoice(1, (to,)),))) for name, to in names.items())
        held.update((each.name, each.resource) for each in hop.changes(Commit(0, hop_routes=routes), ()))
        return {name.partition("/")[2] for name, resource in held.items() if resource and "/" in name}

    assert route(a="west", b="west", c="north") == {"west", "north"}
    hosts = RouteConfiguration.FromString(decode_frame(held["hop"].frame).payload).virtual_hosts
    assert [each.domains for each in hosts[2:]] == [["chosen/a", "chosen/b"], ["chosen/c"]]
    assert route(a=None, c="south") == route(c="north") == {"west", "north", "south"}
    now = UNUSED_SECONDS
    assert route() == {"west", "north"}
