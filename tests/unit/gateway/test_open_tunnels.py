"""Which names count as withdrawn. tests/e2e/test_gateway_open_tunnels.py runs the rules in a real Envoy."""

from peerd.gateway.open_tunnels import WithdrawnNames, encode_rules
from peerd.limits import GATEWAY_WITHDRAWN, hits
from peerd.model.gateway_config import GatewayCluster

NAME = "web.shop.mesh.internal:80"
CLUSTER = GatewayCluster(NAME, "endpoints")


def test_a_name_is_withdrawn_only_while_no_caller_may_use_it():
    withdrawn = WithdrawnNames()
    assert not withdrawn.note([(NAME, CLUSTER), ("sidecars/outbound_.80_._.web.shop.mesh.internal", None)])
    assert not withdrawn.note([(f"chosen/{NAME}", CLUSTER), (NAME, None)])
    assert withdrawn.note([(f"chosen/{NAME}", None)])
    assert list(withdrawn.names) == [NAME]
    assert withdrawn.note([(NAME, CLUSTER)])
    assert not withdrawn.names


def test_the_oldest_names_are_forgotten():
    withdrawn, before = WithdrawnNames(), hits(GATEWAY_WITHDRAWN)
    names = [f"web.shop.mesh.internal:{port}" for port in range(GATEWAY_WITHDRAWN.value + 1)]
    withdrawn.note((name, None) for name in names)
    assert list(withdrawn.names) == names[1:]
    assert hits(GATEWAY_WITHDRAWN) == before + 1


def test_a_name_can_write_neither_a_rule_nor_code():
    frame = encode_rules((), None, {}, ["x \nimporters '\\é"], ()).frame
    assert rb"'withdrawn/x%20%0Aimporters%20%27%5C%C3%A9 \n'" in frame
