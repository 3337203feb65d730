"""The bootstrap of a gateway replica's Envoy: its addresses, and how it describes the replica."""

import json
from pathlib import Path

import msgspec
import pytest

from peerd.gateway.envoy_bootstrap import bootstrap
from peerd.model.address import Locality
from tests.support.rigs.envoys import settings


def bootstrap_of(**given):
    return json.loads(bootstrap(msgspec.structs.replace(settings(Path("unused")), **given)))


@pytest.mark.parametrize(
    ("ip", "bind", "compat"),
    [
        ("10.0.0.1", "0.0.0.0", False),
        ("fd00::1", "::", True),
        ("10.0.0.1,fd00::1", "::", True),
        ("fd00::1,10.0.0.1", "::", True),
    ],
)
def test_ports_are_bound_in_every_family_that_the_replica_has(ip, bind, compat):
    tree = bootstrap_of(ip=ip, bind="", health="", stats="")
    sockets = [each["address"]["socket_address"] for each in tree["static_resources"]["listeners"][:2]]
    assert [(each["address"], each["port_value"]) for each in sockets] == [(bind, 15021), (bind, 15020)]
    assert all(each.get("ipv4_compat", False) == compat for each in sockets)
    assert tree["node"]["metadata"]["BIND_ADDRESS"] == bind
    assert tree["node"]["metadata"]["INSTANCE_IPS"] == ip
    assert tree["node"]["id"].split("~")[1] == ip.split(",")[0]


def test_given_addresses_are_used():
    tree = bootstrap_of(ip="127.0.1.1,::1", bind="127.0.1.1", health="127.0.1.1:15021", stats="[::1]:15020")
    sockets = [each["address"]["socket_address"] for each in tree["static_resources"]["listeners"][:2]]
    assert sockets == [
        {"address": "127.0.1.1", "port_value": 15021},
        {"address": "::1", "port_value": 15020},
    ]
    assert tree["node"]["metadata"]["BIND_ADDRESS"] == "127.0.1.1"


@pytest.mark.parametrize(("ip", "bind"), [("10.0.0.1", "0.0.0.0"), ("fd00::1,10.0.0.1", "::")])
def test_an_empty_host_means_every_interface(ip, bind):
    """The addresses of `peerd serve` follow the same rule."""
    tree = bootstrap_of(ip=ip, health=":16021", stats=":16020")
    sockets = [each["address"]["socket_address"] for each in tree["static_resources"]["listeners"][:2]]
    assert [(each["address"], each["port_value"]) for each in sockets] == [(bind, 16021), (bind, 16020)]


@pytest.mark.parametrize(
    ("locality", "text"),
    [
        (Locality(), ""),
        (Locality("r1"), "r1"),
        (Locality("r1", "a"), "r1/a"),
        (Locality("r1", "", "s"), "r1//s"),
    ],
)
def test_the_given_locality_is_its_place(locality, text):
    assert bootstrap_of(locality=locality)["node"]["metadata"]["LOCALITY"] == text
