"""The fix for a failed dial names a cause only if the evidence points to it. The dials are real."""

import asyncio
import datetime as dt
import socket
import struct
from contextlib import asynccontextmanager

import msgspec
import pytest

from peerd.model.mode import RunMode
from peerd.operate.check import links
from peerd.transport import dial as dialling
from peerd.transport.http2 import Http2Server
from peerd.transport.tls import FixedTls
from tests.support.builders.checked_facts import (
    cluster,
    dial,
    mesh,
    one,
    overview,
    peer_row,
    pod,
    probe,
    replica,
)
from tests.support.builders.mesh_certs import Authority
from tests.support.wording import says

ROOT, OTHER = Authority("root"), Authority("other")
CONTROL, DATA = "203.0.113.7:15012", "203.0.113.7:15008"
RELINK = "peerd multicluster link --from east --to west"
SAME_ROOT = "signed by the same root"


@asynccontextmanager
async def tls_server(material):
    server = Http2Server("127.0.0.1:0", {}, tls=FixedTls(material))
    yield int((await server.start()).rpartition(":")[2])
    await server.close(0)


@asynccontextmanager
async def proxy(behaviour):
    """A gateway or load balancer that accepts TCP and has nothing behind it."""
    ended = asyncio.Event()

    async def accept(reader, writer):
        await reader.read(1)
        if behaviour == "resets":
            linger = struct.pack("ii", 1, 0)
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        elif behaviour == "is silent":
            await reader.read()
        elif behaviour == "speaks HTTP":
            writer.write(b"HTTP/1.1 503 Service Unavailable\r\n\r\n")
        writer.close()
        ended.set()

    async with await asyncio.start_server(accept, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]
        await ended.wait()


async def failed(server, address=CONTROL):
    async with server as port:
        with pytest.raises(dialling.DialError) as caught:
            await dialling.dial("127.0.0.1", port, ROOT.leaf(), lambda _certificate: "")
    error = caught.value
    return dial(address, error.step, str(error), cause=error.cause)


def east_with(control=None, data=None, state="stale", **row):
    peerd = replica("east", peers=[peer_row("istio-system/west", "west", state, **row)])
    peerd.probes["istio-system/west"] = probe(control, data)
    return cluster("east", "west", replicas=(peerd,))


def fix(here, *others, check=links.control):
    return one(check(here, mesh(here, *others)))[1].fix


def west_without_peerd(*pods):
    return msgspec.structs.replace(cluster("west", "east", peerd_pods=pods), replicas=())


def west_under_another_root():
    certificates = overview("west")["certificates"]
    roots = [{**certificates["roots"][0], "keySha256": "other"}]
    page = overview("west", certificates={**certificates, "root": "other", "roots": roots})
    return cluster("west", "east", replicas=(replica("west", "east", overview=page),))


@pytest.mark.parametrize("behaviour", ["closes", "resets", "is silent"])
async def test_a_handshake_without_a_certificate_says_nothing_about_roots(behaviour, monkeypatch):
    if behaviour == "is silent":
        monkeypatch.setattr(dialling, "SECONDS", 0.3)
    control = await failed(proxy(behaviour))
    east = east_with([control])
    for check in (links.control, links.peers):
        assert says(fix(east, check=check), "check.gateway-answers", "west")
    for pods in ((), (pod("peerd-0", ready=False),)):
        assert says(fix(east, west_without_peerd(*pods)), "check.start-peerd", "west")
    assert says(fix(east, west_without_peerd(pod("called-ready"))), "check.check-peerd", "west")
    assert "NetworkPolicy" in fix(east, cluster("west", "east"))

    nothing = east_with([control], [{**control, "address": DATA}])
    assert says(fix(nothing), "check.both-ready", "west")
    assert says(fix(nothing, check=links.data), "check.gateway-ready", "west")


async def test_another_root_is_named_unless_the_clusters_are_known_to_share_one():
    east = east_with([await failed(tls_server(OTHER.leaf()))])
    assert SAME_ROOT in fix(east)
    assert SAME_ROOT in fix(east, west_under_another_root())
    assert fix(east, cluster("west", "east")).endswith(f"correct the link: {RELINK}")


async def test_a_program_outside_the_mesh_is_a_wrong_address():
    for server in (proxy("speaks HTTP"), tls_server(OTHER.leaf("https://shop.example.com"))):
        control = await failed(server)
        assert SAME_ROOT not in control["reason"]
        assert says(fix(east_with([control])), "check.other-program", CONTROL)


@pytest.mark.parametrize("days", [(-2, -1), (1, 2)], ids=["expired", "not yet valid"])
async def test_a_certificate_outside_its_time_points_to_clocks_and_the_ca(days):
    valid = [dt.datetime.now(dt.UTC) + dt.timedelta(days=each) for each in days]
    assert "check the clocks" in fix(east_with([await failed(tls_server(ROOT.leaf(valid=valid)))]))


async def test_a_peer_that_hangs_up_is_told_to_trust_our_root_only_if_it_does_not():
    east = east_with([await failed(tls_server(ROOT.leaf(roots=OTHER.pem)))])
    assert says(fix(east), "check.see-log", "west")
    assert says(fix(east, cluster("west", "east")), "check.see-log", "west")
    assert says(fix(east, west_under_another_root()), "check.trust-our-root", "west")


@pytest.mark.parametrize(
    ("step", "cause", "expected"),
    [
        ("tcp", "refused", "has ready Pods and this port"),
        ("tcp", "timeout", "routes and firewalls"),
        ("answer", "timeout", "west's gateway is overloaded or frozen"),
        ("answer", "our-root-unknown", "trust the root of this cluster"),
        ("answer", "ours-expired", "this cluster's CA"),
        ("answer", "ours-revoked", "replace the revoked CA"),
        ("answer", "other", "the log of west's gateway"),
        ("answer", "wrong-server", "another program"),
        ("tls", "bad-certificate", "the files of west's CA"),
    ],
)
def test_the_other_failures_of_a_gateway(step, cause, expected):
    assert expected in fix(east_with(data=[dial(DATA, step, "it failed", cause=cause)]), check=links.data)


@pytest.mark.parametrize(
    ("address", "cause", "may_be_private"),
    [
        ("10.0.0.7:15008", dialling.Cause.TIMEOUT, True),
        ("10.0.0.7:15008", dialling.Cause.REFUSED, False),
        ("34.0.0.7:15008", dialling.Cause.TIMEOUT, False),
    ],
)
def test_silence_at_a_private_address_names_the_choice_of_a_public_one(address, cause, may_be_private):
    advice = fix(east_with(data=[dial(address, "tcp", cause, cause=cause)]), check=links.data)
    assert ("--no-internal-load-balancer" in advice) == may_be_private


@pytest.mark.parametrize("cause", [dialling.Cause.UNKNOWN_ROOT, dialling.Cause.OUR_ROOT_UNKNOWN])
def test_joined_clusters_get_a_missing_root_from_join(cause, monkeypatch):
    east, west = east_with([dial(CONTROL, "tls", "refused", cause=cause)]), west_under_another_root()
    modes = {"east": RunMode.ADDON, "west": RunMode.ADDON}
    monkeypatch.setattr(type(east), "mode", property(lambda facts: modes[facts.context]))
    assert fix(east, west) == "peerd join --contexts east,west"
    assert fix(east).startswith("run `peerd join` for both clusters")
    modes["west"] = RunMode.STANDALONE
    assert "join" not in fix(east, west)


def test_an_outdated_link_is_the_cause_only_for_the_outdated_address():
    row = {
        "drift": "the gateway of cluster west is no longer at 203.0.113.6 but at 203.0.113.7",
        "toldAddresses": [DATA],
    }
    west = west_without_peerd()
    assert fix(east_with([dial("203.0.113.6:15012", "tcp", "Connection refused")], **row), west) == RELINK
    away = dial(CONTROL, "tls", "Connection reset by peer")
    assert says(fix(east_with([away], **row), west), "check.start-peerd", "west")
    assert fix(east_with([away], **row, toldControlAddresses=["203.0.113.7:31012"]), west) == RELINK


@pytest.mark.parametrize(("state", "expected"), [("refused", RELINK), ("stale", "describe gateway")])
def test_a_new_link_may_help_only_after_a_refusal(state, expected):
    dead_spare = dial("203.0.113.8:15012", "tcp", "Connection refused")
    east = east_with([dead_spare, dial(CONTROL)], state=state)
    assert expected in fix(east, cluster("west", "east"), check=links.peers)
